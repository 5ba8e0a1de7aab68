// The identity of an actor, and its encoding as a KV key and as subject tokens. Only this file implements the escaping.
// Plain Kubernetes names stay readable: a dot becomes `_`, and any other character that NATS rejects becomes `=XX`.
import { TroupeError } from '../schemas/errors.ts';

/** Identity of an actor. Cluster-scoped kinds have the empty namespace. */
export interface ActorId<Plural extends string = string> {
  readonly plural: Plural;
  readonly namespace: string;
  readonly name: string;
}

const PLAIN = /^[A-Za-z0-9-]+$/;
const PLAIN_KEY = /^([^.]+)\.([A-Za-z0-9-]+)\.([A-Za-z0-9-]+)$/;

/** Encodes a name as one token. The empty string becomes `_`. */
export function toToken(text: string): string {
  if (text === '') return '_';
  if (PLAIN.test(text)) return text;
  return text.replace(/[^A-Za-z0-9-]/gu, (character) => (character === '.' ? '_' : hex(character)));
}

/** The inverse of {@link toToken}. */
export function fromToken(token: string): string {
  if (PLAIN.test(token)) return token;
  if (token === '_') return '';
  const bytes = token.replace(/_/g, '.').replace(/=([0-9A-F]{2})/g, '%$1');
  try {
    return decodeURIComponent(bytes);
  } catch (cause) {
    throw new TroupeError('BAD_REQUEST', `"${token}" is not a valid name`, { cause });
  }
}

function hex(character: string): string {
  let out = '';
  for (const byte of new TextEncoder().encode(character)) {
    out += `=${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  return out;
}

/** A one-entry cache, because every listener of a change parses the same key. */
let lastParsed: { readonly key: string; readonly id: ActorId } | undefined;
/** A one-entry cache, because handling one message needs the key and shard of the same actor many times. */
const last = { plural: '', namespace: '', namespaceToken: '_', name: '', key: '._._', hash: -1 };

declare const PLURAL: unique symbol;
/** A key whose type remembers its plural, so that a read by this key has the type of that kind. */
export type ObjectKey<Plural extends string = string> = string & { readonly [PLURAL]?: Plural };

/** `pods.default.web`, `nodes._.n1`. */
export function keyOf<Plural extends string>({
  plural,
  namespace,
  name,
}: ActorId<Plural>): ObjectKey<NoInfer<Plural>> {
  if (name === last.name && namespace === last.namespace && plural === last.plural) return last.key;
  const namespaceToken = namespace === last.namespace ? last.namespaceToken : toToken(namespace);
  last.key = `${plural}.${namespaceToken}.${toToken(name)}`;
  last.namespaceToken = namespaceToken;
  last.plural = plural;
  last.namespace = namespace;
  last.name = name;
  last.hash = -1;
  return last.key;
}

/** The inverse of {@link keyOf}. */
export function idOfKey(key: string): ActorId {
  if (key === lastParsed?.key) return lastParsed.id;
  const plain = PLAIN_KEY.exec(key);
  lastParsed = {
    key,
    id: plain ? { plural: plain[1]!, namespace: plain[2]!, name: plain[3]! } : parseEscaped(key),
  };
  return lastParsed.id;
}

function parseEscaped(key: string): ActorId {
  const [plural, namespace, name, more] = key.split('.');
  if (!plural || !namespace || !name || more !== undefined) {
    throw new TroupeError('BAD_REQUEST', `"${key}" is not a valid object key`);
  }
  return { plural, namespace: fromToken(namespace), name: fromToken(name) };
}

/** The actor's shard: FNV-1a of its key modulo the shard count, so that any language can compute it. */
export function shardOf(id: ActorId, shards: number): number {
  const key = keyOf(id);
  if (last.hash < 0) last.hash = hashOf(key);
  return last.hash % shards;
}

/** FNV-1a, 32 bits, of the UTF-16 code units; keys are ASCII. */
export function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let index = 0; index < text.length; index += 1) {
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  }
  return hash >>> 0;
}

/** The plural of a kind that is defined at run time includes its group: `orders_example_dev`. */
export function isCustomPlural(plural: string): boolean {
  return plural.includes('_');
}

/** True for a kind that can have more objects than a process holds: a custom kind, or the dead letters. */
export function isUnboundedPlural(plural: string): boolean {
  return plural === 'deadletters' || plural.includes('_');
}
