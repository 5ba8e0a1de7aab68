// Converts a YAML request body to JSON, so that everything behind the API reads one format.
import { isUtf8 } from 'node:buffer';
import { decode, encode } from '../../../messaging/envelope.ts';
import type { Message, World } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { decodeText } from '../../../schemas/yaml/encoding.ts';
import { parseYamlBody } from '../../../schemas/yaml/task.ts';
import { paced } from '../admission/pacing.ts';

/** Parsing YAML is slow. */
const MAX_YAML_BYTES = 256 * 1024;
const OPENING_BRACE = 0x7b;

/** A body that starts with `{` is always taken as JSON. Errors: `BAD_REQUEST`, `TOO_LARGE`. */
export function withJsonBody(message: Message, maxBytes = MAX_YAML_BYTES): Message {
  const { subject, data, headers, reply } = message;
  if (isJson(data)) return message;
  if (data.length > maxBytes) {
    throw new TroupeError('TOO_LARGE', `a YAML request body is limited to ${maxBytes} bytes: send JSON`);
  }
  const documents = parseYamlBody(decodeText(data, 'the request body'), 'the request body').values;
  if (documents.length !== 1) {
    throw new TroupeError(
      'BAD_REQUEST',
      `the request body has ${documents.length} objects: send one per request`,
    );
  }
  return {
    subject,
    headers,
    reply,
    data: encode(documents[0]),
    respond: message.respond.bind(message),
  };
}

/**
 * Like {@link withJsonBody}, but leaves time for other work between the YAML bodies of one `source`. Returns a promise
 * only for YAML.
 */
export function withPacedJsonBody(
  world: World,
  source: object,
  message: Message,
  { tenant, maxBytes }: { readonly tenant: string; readonly maxBytes?: number },
): Message | Promise<Message> {
  return isJson(message.data) ? message : paced(world, source, () => withJsonBody(message, maxBytes), tenant);
}

function isJson(data: Uint8Array): boolean {
  if (!isUtf8(data)) {
    // YAML may be UTF-16.
    if (data[0] !== OPENING_BRACE) return false;
    throw new TroupeError('BAD_REQUEST', 'the request body is not valid UTF-8');
  }
  if (data[0] === OPENING_BRACE) return true;
  try {
    decode(data);
    return true;
  } catch {
    return false;
  }
}
