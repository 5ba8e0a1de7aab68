// Decodes Kubernetes' Protocol Buffers into the same objects as the JSON encoding. kubectl 1.32 and later sends them
// and does not fall back to JSON. As in kube-apiserver, an unknown field is skipped: Go clients write retired fields
// even when they are empty. In the message tables, `many` marks a repeated field or a map, and `keepsEmpty` a field
// that appears in JSON even when it is empty.
import { isUtf8 } from 'node:buffer';
import protobuf from 'protobufjs/minimal.js';
import { TroupeError } from '../../schemas/errors.ts';
import { MAX_DEPTH } from '../../schemas/json.ts';
import { type Field, type Messages, messagesOf, SHARED } from '../../schemas/protobuf/messages.ts';
import { JSON_FORMS } from './json-forms.ts';

type Values = Record<string, unknown>;

interface Scope {
  readonly messages: Messages;
  /** The number of enclosing messages. */
  readonly depth: number;
}

/** Every body starts with `k8s` and a zero byte. */
const MAGIC = Buffer.from('k8s\0');
const VARINT = 0;
const FIXED_64 = 1;
const LENGTH_DELIMITED = 2;
const INT32 = 2 ** 31;
/** Bounds the recursion over a schema, whose list items take one more message than they take levels in JSON. */
const MAX_NESTING = 2 * MAX_DEPTH;
const EMPTY = Buffer.alloc(0);

/**
 * Decodes a body of type `application/vnd.kubernetes.protobuf`.
 *
 * Errors: `BAD_REQUEST` for a malformed body; `UNSUPPORTED` for a kind that has no message table.
 */
export function decodeProtobuf(bytes: Uint8Array): Values {
  const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (!body.subarray(0, MAGIC.length).equals(MAGIC))
    throw malformedProtobuf('it does not begin with "k8s" and a zero byte');
  try {
    return decodeEnvelope(body.subarray(MAGIC.length));
  } catch (cause) {
    // A SyntaxError quotes the text, which may be a Secret.
    if ((cause as Error).name === 'SyntaxError') throw malformedProtobuf('an embedded object is not JSON');
    // The reader throws a RangeError for a truncated value.
    throw cause instanceof TroupeError ? cause : malformedProtobuf((cause as Error).message, cause);
  }
}

function decodeEnvelope(body: Buffer): Values {
  const { typeMeta = {}, raw, contentEncoding } = read(body, 'Unknown', { messages: SHARED, depth: 0 });
  if (contentEncoding)
    throw malformedProtobuf(`its encoding is not known: ${JSON.stringify(contentEncoding)}`);
  const { apiVersion = '', kind = '' } = typeMeta as { apiVersion?: string; kind?: string };
  const messages = messagesOf(apiVersion);
  if (!messages?.has(kind)) {
    const problem = `no matches for kind ${JSON.stringify(kind)} in version ${JSON.stringify(apiVersion)}`;
    throw new TroupeError('UNSUPPORTED', `${problem} as Protocol Buffers`);
  }
  return { apiVersion, kind, ...read((raw as Buffer | undefined) ?? EMPTY, kind, { messages, depth: 0 }) };
}

function read(bytes: Buffer, name: string, { messages, depth }: Scope): Values {
  if (depth > MAX_NESTING) throw malformedProtobuf(`it is nested more than ${MAX_NESTING} messages deep`);
  const scope = { messages, depth: depth + 1 };
  const reader = protobuf.Reader.create(bytes);
  const fields = messages.get(name)!;
  const values: Values = {};
  const seen = new Set<number>();
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    const number = tag >>> 3;
    const field = fields.get(number);
    if (number === 0) throw malformedProtobuf(`${name} has a field with the number 0`);
    if (field === undefined) {
      reader.skipType(tag & 7);
      continue;
    }
    if (!field.many && seen.has(number)) throw malformedProtobuf(`${name}.${field.name} is given twice`);
    seen.add(number);
    put(values, field, readField(reader, tag & 7, field, scope, name));
  }
  return values;
}

function put(values: Values, { name, many, keepsEmpty }: Field, value: unknown): void {
  if (many === 'list') {
    values[name] ??= [];
    (values[name] as unknown[]).push(value);
  } else if (many === 'map') {
    const [key, entry] = value as [string, unknown];
    values[name] ??= {};
    // A plain assignment is unsafe, because the key may be `__proto__`.
    Object.defineProperty(values[name], key, {
      value: entry,
      enumerable: true,
      writable: true,
      configurable: true,
    });
  } else if (name === '*') Object.assign(values, value);
  else if (value !== undefined && (keepsEmpty || !isEmpty(value))) values[name] = value;
}

function isEmpty(value: unknown): boolean {
  if (typeof value === 'object') return Object.keys(value as object).length === 0;
  return value === '' || value === 0 || value === false;
}

function readField(
  reader: protobuf.Reader,
  wireType: number,
  { name, type, many }: Field,
  scope: Scope,
  messageName: string,
): unknown {
  const isNumber = (type === 'int32' || type === 'int64' || type === 'bool') && many !== 'map';
  if (wireType !== (type === 'double' ? FIXED_64 : isNumber ? VARINT : LENGTH_DELIMITED))
    throw malformedProtobuf(`${messageName}.${name} is not of type ${type}`);
  if (type === 'double') return readDouble(reader, `${messageName}.${name}`);
  if (isNumber) return readVarint(reader, type, `${messageName}.${name}`);
  const bytes = reader.bytes() as Buffer;
  if (many === 'map') return decodeMapEntry(bytes, type, scope, `${messageName}.${name}`);
  return decodeDelimited(bytes, type, scope);
}

/** Decodes a length-delimited value: a string, bytes or a message. */
function decodeDelimited(bytes: Buffer, type: string, scope: Scope): unknown {
  if (type === 'string') return textOf(bytes);
  if (type === 'bytes') return bytes.toString('base64');
  if (type === 'body') return bytes;
  const values = read(bytes, type, scope);
  const toJson = JSON_FORMS[type];
  return toJson ? toJson(values) : values;
}

/** The conversion replaces invalid bytes, so only a text with a replacement character needs a check. */
function textOf(bytes: Buffer): string {
  const text = bytes.toString();
  if (text.includes('\uFFFD') && !isUtf8(bytes)) throw malformedProtobuf('a string is not UTF-8');
  return text;
}

function readVarint(reader: protobuf.Reader, type: string, path: string): number | boolean {
  const value = Number(String(reader.int64()));
  if (type === 'bool') return value !== 0;
  const fits = type === 'int32' ? value >= -INT32 && value < INT32 : Number.isSafeInteger(value);
  if (!fits) throw malformedProtobuf(`${path} is too large a number`);
  return value;
}

function readDouble(reader: protobuf.Reader, path: string): number {
  const value = reader.double();
  if (!Number.isFinite(value)) throw malformedProtobuf(`${path} is not a finite number`);
  return value;
}

/** A map entry is a message: field 1 is the key and field 2 the value. Either may be omitted when empty. */
function decodeMapEntry(bytes: Buffer, type: string, scope: Scope, path: string): [string, unknown] {
  const reader = protobuf.Reader.create(bytes);
  let key: Buffer = EMPTY;
  let value: Uint8Array = EMPTY;
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    const part = (tag & 7) === LENGTH_DELIMITED ? (reader.bytes() as Buffer) : undefined;
    if (part === undefined || tag >>> 3 > 2) throw malformedProtobuf(`${path} is not a map`);
    if (tag >>> 3 === 1) key = part;
    else value = part;
  }
  return [textOf(key), decodeDelimited(value as Buffer, type, scope)];
}

function malformedProtobuf(reason: string, cause?: unknown): TroupeError {
  return new TroupeError('BAD_REQUEST', `the body cannot be read as Protocol Buffers: ${reason}`, { cause });
}
