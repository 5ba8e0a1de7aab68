// An empty OpenAPI v2 document. kubectl reads it before it reports an unknown kind, and fails without it.
import type { Answer } from '../answers.ts';
import { unserved } from '../objects/target.ts';

const ASKED = 'application/com.github.proto-openapi.spec.v2@v1.0+protobuf';
/** Go cannot read the name by which it asks. */
const ANSWERED = ASKED.replace('@', '.');
/** Field 1, `swagger`: the version. All others are absent. */
const EMPTY_DOCUMENT = '\n\x032.0';

/** Errors: `NOT_FOUND` for whoever does not read it as Protocol Buffers. */
export function openapiV2(accept = ''): Answer {
  if (!accept.includes(ASKED)) throw unserved();
  return { text: EMPTY_DOCUMENT, type: ANSWERED };
}
