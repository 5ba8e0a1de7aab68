// The messages between a service that hosts kinds and the cluster's hosts, on `hosting.<credential>.<operation>`.
// docs/decisions/0052-service-credentials.md explains why a limited service has no direct access to JetStream.
import { decode, encode } from '../../../messaging/envelope.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ServiceGrant } from '../../access/service-grant.ts';
import type { ClusterSettings, IdleSummaryJson } from '../../runtime/index.ts';

/** The kernel's own records: the cluster's settings, and how far the history is compacted. */
export const KERNEL_PLURALS: readonly string[] = ['clusters', 'compactions'];

export type Operation =
  | 'open'
  | 'objects'
  | 'changes'
  | 'scan'
  | 'admit'
  | 'store'
  | 'leases'
  | 'request'
  | 'publish'
  | 'stream';

/** The JSON arguments or result of an operation, and bytes that are passed through unchanged. */
export interface Part<Head = unknown> {
  readonly head: Head;
  readonly data?: Uint8Array;
}

/** The storage plurals that a service needs. */
export interface Needs {
  readonly kinds: readonly string[];
  readonly owns: readonly string[];
  readonly watches: readonly string[];
  /** Those of the above that are not namespaced. */
  readonly clusterScoped: readonly string[];
}

export interface Opened {
  readonly settings: ClusterSettings;
  /** Undefined for an administrator. */
  readonly grant?: ServiceGrant;
  /** The oldest release among the hosts, or 0 while that is not known. Read it with `releaseOf`. */
  readonly troupe?: number;
  /** A host of that release. */
  readonly process?: string;
}

/** The arguments of `objects`, `changes` and `scan`. Their replies are a {@link FeedPosition}, followed by entries. */
export interface FeedRequest {
  /** The last value that the service has received, by which a host can tell that the store has lost it. */
  readonly last?: Pick<Entry, 'key' | 'revision'>;
  readonly plurals: readonly string[];
  readonly after: number;
  /** For `objects` and `scan`, from the second page on: the revision of the snapshot. */
  readonly upTo?: number;
}

export interface FeedPosition {
  /** The `after` of the next request. */
  readonly next: number;
  /** The newest revision that the host has seen. */
  readonly revision: number;
  /** For `objects`: the kinds whose idle records are left out. `scan` reads them from the store. */
  readonly omitted?: Readonly<Record<string, IdleSummaryJson>>;
}

export interface StoreRequest {
  readonly bucket: 'objects' | 'leases' | 'events';
  readonly method: 'get' | 'getRevision' | 'revisions' | 'lastRevision' | 'update' | 'put' | 'delete';
  readonly key?: string;
  readonly revision?: number;
  readonly confirmed?: boolean;
  readonly user?: string;
  /** For a write: the epoch of the service's view. */
  readonly epoch?: number;
}

export interface RelayedMessage {
  readonly subject: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

/** How long a host holds a request for changes when there are none, and the heartbeat interval of a lease watch. */
export const POLL_MS = 1_000;

const LENGTHS_BYTES = 8;
const EMPTY = new Uint8Array(0);

/** Each part is two 32-bit lengths, the head and the data. */
export function encodeParts(parts: readonly Part[]): Uint8Array {
  return Buffer.concat(
    parts.flatMap(({ head, data = EMPTY }) => {
      const [lengths, json] = [Buffer.alloc(LENGTHS_BYTES), encode(head)];
      lengths.writeUInt32BE(json.length);
      lengths.writeUInt32BE(data.length, 4);
      return [lengths, json, data];
    }),
  );
}

/** Errors: `BAD_REQUEST`. */
export function decodeParts(bytes: Uint8Array): Required<Part>[] {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const truncated = () => new TroupeError('BAD_REQUEST', 'the message is truncated');
  const parts: Required<Part>[] = [];
  for (let at = 0; at < buffer.length; ) {
    const headAt = at + LENGTHS_BYTES;
    if (headAt > buffer.length) throw truncated();
    const dataAt = headAt + buffer.readUInt32BE(at);
    at = dataAt + buffer.readUInt32BE(at + 4);
    if (at > buffer.length) throw truncated();
    // Copied, so that a cached entry does not keep the whole message alive.
    parts.push({
      head: decode(buffer.subarray(headAt, dataAt)),
      data: new Uint8Array(buffer.subarray(dataAt, at)),
    });
  }
  return parts;
}

export function entryPart({ value, ...head }: Entry): Part {
  return { head, data: value };
}

export function entryOfPart({ head, data = EMPTY }: Part): Entry {
  return { ...(head as Omit<Entry, 'value'>), value: data };
}

/** The size of a batch of parts. Its first part is sent even if it is larger. */
export function batchBytes(maxPayloadBytes: number): number {
  return Math.min(maxPayloadBytes / 2, 1_048_576);
}

/** The subject of a relayed request for the stream that has a subject. */
export const STREAM_LOOKUP = '$JS.API.STREAM.NAMES';
