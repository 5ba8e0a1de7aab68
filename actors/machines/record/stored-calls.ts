// The calls that each run has made, with their outcomes: the part `calls` of an outbox. Pure.
//
// Each commit writes the whole record, so the finished calls of a large run move into **packs**. A pack is compressed
// and never changes, so the runtime stores it once, in a page. Packs of a similar size are merged, which keeps their
// number logarithmic. A name can have a log in several packs: the newest has its count, and each has some results.
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { sha256 } from '../../../messaging/system/digest.ts';
import { withoutMarker } from '../../../migrations/records/handler-records.ts';
import { fromStatus, orElse } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import type { Call, CallLog, DeliveryResult, LargeInput, StoredOutbox } from '../../runtime/index.ts';
import { bytesOf } from './stored-outbox.ts';

export const CALL_LIMITS = {
  /** Of one run of a handler. */
  count: 16_000,
  /** Of all runs of an actor, as {@link sizeOfCalls} weighs them. */
  bytes: 512 * 1024,
  /** The sizes from which the finished calls of a run are packed. A run with 100 small ones needs no page. */
  firstPackBytes: 8 * 1024,
  packBytes: 2 * 1024,
};
/** Packs are merged up to this size of their JSON. */
const MAX_MERGED_BYTES = 512 * 1024;
/** Limits the memory of results that compress well. */
const MAX_COMPRESSION = 16;
const MAX_UNPACKED_BYTES = 16 * 2 ** 20;
/** An upper bound for the JSON of a pack without its text, and with the fields around it. */
const PACK_FIELD_BYTES = 128;

/** Followed by the name of a failed call, it names a log that has no call, and only the receiver's `run`. */
export const FAILED_CALL = 'failed ';
/** Followed by a group, it names a log that has no call. A call of that group was held back for its unknown input. */
export const HELD_GROUP = 'held ';

/** By name. */
export type CallLogs = Readonly<Record<string, CallLog>>;

interface Pack {
  /** The JSON of its logs, as raw DEFLATE in base64. */
  readonly text: string;
  /** The size of that JSON. */
  readonly bytes: number;
  readonly digest: string;
}

/** The fields of a run's logs that are not the names of calls. */
interface Packed {
  /** By position, oldest first. The path of a page cannot lead through an array. */
  readonly packs?: Readonly<Record<number, Pack>>;
}

const contents = new WeakMap<Pack, CallLogs>();
const sizes = new WeakMap<object, CallsSize>();

function packsOf(logs: CallLogs | undefined): Pack[] {
  return Object.values((logs as Packed | undefined)?.packs ?? {});
}

/** The logs that are in no pack. */
export function recentLogs(logs: CallLogs): CallLogs {
  if (!logs.packs) return logs;
  const { packs: _packs, ...recent } = logs;
  return withoutMarker(recent);
}

/** The logs of each pack, oldest first. A pack gives the same object each time. */
export function packedLogs(logs: CallLogs | undefined): CallLogs[] {
  const all: CallLogs[] = [];
  for (const pack of packsOf(logs)) all.push(contents.get(pack) ?? unpack(pack));
  return all;
}

function unpack(pack: Pack): CallLogs {
  const json = inflateRawSync(Buffer.from(pack.text, 'base64'), { maxOutputLength: pack.bytes });
  const logs = JSON.parse(json.toString());
  contents.set(pack, logs);
  return logs;
}

function packOf(logs: CallLogs): Pack {
  const json = Buffer.from(JSON.stringify(logs));
  const text = deflateRawSync(json).toString('base64');
  const pack = { text, bytes: json.length, digest: sha256(text).slice(0, 32) };
  contents.set(pack, logs);
  return pack;
}

function withPacks(recent: CallLogs, packs: readonly Pack[]): CallLogs {
  return Object.assign({ packs: { ...packs } } satisfies Packed, recent);
}

function merged(oldestFirst: readonly CallLogs[]): CallLogs {
  const all: Record<string, CallLog> = {};
  for (const logs of oldestFirst)
    for (const [name, log] of Object.entries(logs)) {
      const earlier = all[name]?.results;
      all[name] = earlier ? { ...log, results: { ...earlier, ...log.results } } : log;
    }
  return all;
}

/** The log to which the next call or result of this name is added. It lacks the results that are packed. */
export function callLogOf(logs: CallLogs | undefined, name: string): CallLog | undefined {
  if (!logs?.packs || logs[name]) return logs?.[name];
  for (const { [name]: log } of packedLogs(logs).reverse()) if (log) return { ...log, results: undefined };
  return undefined;
}

export function resultOfCall(logs: CallLogs | undefined, { name, index }: Call): DeliveryResult | undefined {
  let result = logs?.[name]?.results?.[index];
  if (!result) for (const packed of packedLogs(logs)) result ??= packed[name]?.results?.[index];
  return result;
}

/** Returns the same logs unless enough calls have finished. `queued` has the names of the calls in the outbox. */
export function withFinishedPacked(logs: CallLogs, queued: ReadonlySet<string>): CallLogs {
  const finished: Record<string, CallLog> = {};
  const open: Record<string, CallLog> = {};
  for (const [name, log] of Object.entries(recentLogs(logs))) {
    if (queued.has(name)) open[name] = { ...log, results: undefined };
    if (!queued.has(name) || log.results) finished[name] = log;
  }
  let bytes = bytesOf(finished);
  if (bytes < (logs.packs ? CALL_LIMITS.packBytes : CALL_LIMITS.firstPackBytes)) return logs;
  const packs = packsOf(logs);
  const mayMerge = (last?: Pack) => last && last.bytes < 2 * bytes && last.bytes + bytes <= MAX_MERGED_BYTES;
  while (mayMerge(packs.at(-1))) bytes += packs.pop()!.bytes;
  return withPacks(open, [...packs, packOf(merged([...packedLogs(logs).slice(packs.length), finished]))]);
}

export function withoutPacks(logs: CallLogs): CallLogs {
  return logs.packs ? merged([...packedLogs(logs), recentLogs(logs)]) : logs;
}

function unpackedBytes(logs: CallLogs): number {
  return packsOf(logs).reduce((sum, { bytes }) => sum + bytes, 0);
}

interface CallsSize {
  /** In a whole record. */
  readonly bytes: number;
  /** What counts towards the limit. */
  readonly weight: number;
}

/** It does not read the packs. */
export function sizeOfCalls(calls: StoredOutbox['calls']): CallsSize {
  const size = { bytes: 0, weight: 0 };
  if (!calls) return size;
  if (sizes.has(calls)) return sizes.get(calls)!;
  for (const [run, logs] of Object.entries(calls)) {
    size.bytes += bytesOf({ [run]: recentLogs(logs) });
    for (const { text, bytes } of packsOf(logs)) {
      size.bytes += text.length + PACK_FIELD_BYTES;
      size.weight += Math.max(0, bytes / MAX_COMPRESSION - text.length);
    }
  }
  size.weight += size.bytes;
  sizes.set(calls, size);
  return size;
}

/** The packs, as values that the runtime may store in pages. */
export function packsToPage({ calls }: StoredOutbox): LargeInput[] {
  const values: LargeInput[] = [];
  for (const run in calls)
    for (const [position, value] of packsOf(calls[run]).entries()) {
      const path = ['actor', 'outgoing', 'calls', run, 'packs', `${position}`];
      const summary = { digest: value.digest, bytes: value.text.length + PACK_FIELD_BYTES };
      values.push({ path, value, isShared: false, summary });
    }
  return values;
}

/** Drops the calls of the effects that cannot run again. */
export function withCallsOf(outbox: StoredOutbox, isActive: (run: string) => boolean): StoredOutbox {
  if (!outbox.calls) return outbox;
  const runs = Object.entries(outbox.calls);
  const kept = runs.filter(([run]) => isActive(run));
  if (kept.length === 0) return { ...outbox, calls: undefined };
  return kept.length === runs.length ? outbox : { ...outbox, calls: Object.fromEntries(kept) };
}

/** Drops the calls that have failed without a decision of their receiver, so that the next run makes them again. */
export function withoutFailedCalls(logs: CallLogs): CallLogs {
  const kept: Record<string, CallLog> = {};
  const runs: Record<string, CallLog> = {};
  for (const [name, log] of Object.entries(withoutPacks(logs))) {
    const { count, skipped, results, label } = log;
    const details = results?.[0]?.refusal && fromStatus(results[0].refusal).details;
    if (count === 1 && details?.run) runs[FAILED_CALL + name] = { count: 0, label, run: String(details.run) };
    else if (count !== 1 || !(skipped || (details && !details.refused && !details.applied))) kept[name] = log;
  }
  Object.assign(kept, runs);
  return logs.packs ? withPacks({}, [packOf(kept)]) : kept;
}

/** True if a value from outside has the form that {@link withoutFailedCalls} returns. */
export function areCallLogs(value: unknown): value is CallLogs {
  const isLog = (log: unknown) =>
    isPlainObject(log) &&
    typeof log.count === 'number' &&
    !log.skipped &&
    (!log.label || typeof Object(log.label).to === 'string');
  const areLogs = (logs: unknown) => isPlainObject(logs) && Object.values(logs).every(isLog);
  if (!isPlainObject(value) || !value.packs) return areLogs(value);
  const logs = value as CallLogs;
  return orElse(
    false,
    () =>
      isPlainObject(value.packs) &&
      Object.keys(value.packs).join() === '0' &&
      unpackedBytes(logs) <= MAX_UNPACKED_BYTES &&
      [recentLogs(logs), ...packedLogs(logs)].every(areLogs),
  );
}
