// Decodes request bodies of any supported media type into plain values. Does not validate them as objects.
import { isUtf8 } from 'node:buffer';
import { TroupeError } from '../../schemas/errors.ts';
import { quote } from '../../schemas/findings.ts';
import { isTooDeep, MAX_DEPTH } from '../../schemas/json.ts';
import { checkNumbers } from '../../schemas/numbers.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { parseYamlBody } from '../../schemas/yaml/task.ts';
import { decodeProtobuf } from './protobuf.ts';
import { scanJson } from './scan.ts';

/** The same limit as in Kubernetes. A single object is further limited by the NATS maximum payload. */
export const MAX_BODY_BYTES = 3 * 1024 * 1024;

/** Parsing YAML is slow. Clients send JSON, so real YAML bodies are handwritten and small. */
const MAX_YAML_BYTES = 128 * 1024;

const PROTOBUF = 'application/vnd.kubernetes.protobuf';
const JSON_TYPE = /^\s*application\/([\w-]+\+)?json\s*(;|$)/i;
const YAML_TYPE = /^\s*application\/([\w-]+\+)?yaml\s*(;|$)/i;
const OPEN_BRACE = 0x7b;

const utf8 = new TextDecoder('utf-8', { fatal: true });

/** Receives a message for each key that the body repeats. */
type OnDuplicate = (message: string) => void;

/**
 * Decodes a body in JSON, YAML or Kubernetes' Protocol Buffers, including JSON and YAML patches. The default is JSON.
 *
 * Errors: `BAD_REQUEST` for a malformed body, `TOO_LARGE`, `UNSUPPORTED_MEDIA` for any other media type.
 *
 * @example
 * decodeBody(Buffer.from('{"kind":"Pod"}'), 'application/json; charset=utf-8'); // { kind: 'Pod' }
 */
export function decodeBody(
  bytes: Uint8Array,
  contentType = 'application/json',
  onDuplicate?: OnDuplicate,
): unknown {
  if (bytes.length > MAX_BODY_BYTES) {
    throw new TroupeError('TOO_LARGE', `the body has ${bytes.length} bytes; the limit is ${MAX_BODY_BYTES}`);
  }
  return decoderFor(contentType)(bytes, onDuplicate);
}

/**
 * The fields that identify the object of a body, if a host can take the body as it is: a JSON object without repeated
 * keys. The host checks the syntax. Undefined if the body needs {@link decodeBody}.
 */
export function headOf(bytes: Buffer, contentType = 'application/json'): Partial<KubeObject> | undefined {
  const isJson = JSON_TYPE.test(contentType);
  if (!(isJson || YAML_TYPE.test(contentType)) || bytes[0] !== OPEN_BRACE || !isUtf8(bytes)) return undefined;
  const text = bytes.toString();
  // YAML can begin with a brace too, and only a parser can tell.
  if (!isJson && parseJson(text) === undefined) return undefined;
  const { head, duplicates, depth } = scanJson(text);
  return duplicates.length === 0 && depth <= MAX_DEPTH ? head : undefined;
}

function decoderFor(contentType: string): (bytes: Uint8Array, onDuplicate?: OnDuplicate) => unknown {
  if (JSON_TYPE.test(contentType)) return fromJson;
  if (YAML_TYPE.test(contentType)) return fromYaml;
  if (contentType.split(';')[0]!.trim().toLowerCase() === PROTOBUF)
    return (bytes) => shallow(decodeProtobuf(bytes));
  const accepted = `application/json, application/yaml, ${PROTOBUF}`;
  throw new TroupeError(
    'UNSUPPORTED_MEDIA',
    `the body of the request was in an unknown format - accepted media types include: ${accepted}`,
  );
}

function fromJson(bytes: Uint8Array, onDuplicate?: OnDuplicate): unknown {
  const text = textOf(bytes);
  const value = parseJson(text, onDuplicate);
  if (value === undefined) throw unreadableBody('it is not JSON');
  return checkedJson(value, text);
}

function checkedJson(value: unknown, text: string): unknown {
  checkNumbers(shallow(value), text);
  return value;
}

function shallow(value: unknown): unknown {
  if (isTooDeep(value)) throw unreadableBody(`it is nested more than ${MAX_DEPTH} levels deep`);
  return value;
}

/** Undefined if the text is not JSON. The parser's error quotes the text, which may contain a Secret. */
function parseJson(text: string, onDuplicate?: OnDuplicate): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (onDuplicate)
    for (const path of scanJson(text).duplicates) onDuplicate(`duplicate field ${quote(path)}`);
  return value;
}

/** kubectl sends JSON with a YAML media type, and the JSON parser is much faster. */
function fromYaml(bytes: Uint8Array, onDuplicate?: OnDuplicate): unknown {
  const text = textOf(bytes);
  const json = text.startsWith('{') ? parseJson(text, onDuplicate) : undefined;
  if (json !== undefined) return checkedJson(json, text);
  if (bytes.length > MAX_YAML_BYTES) {
    const message = `the body has ${bytes.length} bytes of YAML; the limit is ${MAX_YAML_BYTES}, so use JSON`;
    throw new TroupeError('TOO_LARGE', message);
  }
  const { values, warnings } = parseYamlBody(text, 'the body');
  for (const warning of warnings) {
    const [, line, key] = /^the body:(\d+): duplicate key (".*");/s.exec(warning) ?? [];
    if (key) onDuplicate?.(`line ${line}: key ${key} already set in map`);
  }
  if (values.length !== 1) throw unreadableBody(`expected one object, found ${values.length}`);
  return shallow(values[0]);
}

function textOf(bytes: Uint8Array): string {
  try {
    return utf8.decode(bytes);
  } catch (cause) {
    throw unreadableBody('it is not UTF-8', cause);
  }
}

function unreadableBody(reason: string, cause?: unknown): TroupeError {
  return new TroupeError('BAD_REQUEST', `the body of the request cannot be read: ${reason}`, { cause });
}
