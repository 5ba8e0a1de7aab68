// The calls of an outbox while one batch of progress changes them. It copies and measures them once for the batch, and
// modifies no record.
import type {
  ActorRecord,
  Call,
  CallLog,
  DeliveryResult,
  OutboxMessage,
  StoredOutbox,
} from '../../runtime/index.ts';
import {
  CALL_LIMITS,
  type CallLogs,
  callLogOf,
  HELD_GROUP,
  packedLogs,
  recentLogs,
  sizeOfCalls,
  withFinishedPacked,
} from '../record/stored-calls.ts';
import { outboxOf, withOutbox } from '../record/stored-machine.ts';
import { bytesOf } from '../record/stored-outbox.ts';

/** The calls always get this much, however large the rest of the record is. */
const MIN_CALL_BYTES = 128 * 1024;
/** Beyond the limit, this much is left for the results of the calls that were made before. */
const RESULT_HEADROOM_BYTES = 128 * 1024;
/** What results leave of a record for its messages, and for the names of held calls. */
const OUTBOX_ROOM_BYTES = 128 * 1024;
const MEASURED_APART = { messages: undefined, unreleased: undefined, calls: undefined };

export interface RecordLimits {
  /** The size up to which calls may grow the record. */
  readonly maxRecordBytes: number;
}

/** By group, the names of the calls that only an earlier run of a handler has made. */
type Unrepeated = Map<string, string[]>;

/** By the names that a run has made, and by pack. A run only adds names, so each pack is searched once. */
const unrepeatedInPacks = new WeakMap<ReadonlySet<string>, WeakMap<CallLogs, Unrepeated>>();

const otherBytes = new WeakMap<ActorRecord, number>();

/** The size of a record without its messages and calls. */
export function bytesBesideCalls(record: ActorRecord): number {
  if (!otherBytes.has(record))
    otherBytes.set(
      record,
      bytesOf(withOutbox(record, { sequence: 0, ...outboxOf(record), ...MEASURED_APART })),
    );
  return otherBytes.get(record)!;
}

/** Beyond {@link MIN_CALL_BYTES}, the calls get only the room that the rest of the record leaves. */
export function maxCallBytes(record: ActorRecord | undefined, { maxRecordBytes }: RecordLimits): number {
  if (!record || sizeOfCalls(outboxOf(record)?.calls).bytes <= MIN_CALL_BYTES) return CALL_LIMITS.bytes;
  const roomBytes = maxRecordBytes - bytesBesideCalls(record) - RESULT_HEADROOM_BYTES - OUTBOX_ROOM_BYTES;
  return Math.min(CALL_LIMITS.bytes, Math.max(MIN_CALL_BYTES, roomBytes));
}

export class CallDraft {
  private readonly before: StoredOutbox['calls'];
  private readonly maxBytes: number;
  private readonly changed = new Map<string, Record<string, CallLog>>();
  private addedBytes = 0;
  private unrepeated: { readonly made: ReadonlySet<string>; readonly all: Unrepeated[] } | undefined;

  constructor(before: StoredOutbox['calls'], maxBytes: number) {
    this.before = before;
    this.maxBytes = maxBytes;
  }

  get isChanged(): boolean {
    return this.changed.size > 0;
  }

  get bytes(): number {
    return sizeOfCalls(this.before).bytes + this.addedBytes;
  }

  /** Negative within the limit. */
  get excessBytes(): number {
    return sizeOfCalls(this.before).weight + this.addedBytes - this.maxBytes;
  }

  logOf({ run, name }: Call): CallLog | undefined {
    return callLogOf(this.changed.get(run) ?? this.before?.[run], name);
  }

  add(
    call: Call,
    log: CallLog | undefined,
    { label, isQuery }: Pick<CallLog, 'label' | 'isQuery'> = {},
  ): void {
    const { count = 0, skipped = [] } = log ?? {};
    const gap = call.index > count && { skipped: [...skipped, [count, call.index] as const] };
    if (!log) this.addedBytes += call.name.length + '"":{"count":1},'.length;
    const about = !log && (label ? { label } : isQuery && { isQuery });
    this.set(call, { ...about, ...log, ...gap, count: call.index + 1 });
  }

  addResult(call: Call, result: DeliveryResult): void {
    const log = this.logOf(call);
    if (!log) return;
    // Without room, keep only whether the call was refused.
    const refused = result.refusal && { refusal: { ...result.refusal, message: 'the event was refused' } };
    const kept = this.excessBytes > RESULT_HEADROOM_BYTES ? refused : result;
    if (!kept) return;
    const results = { [call.index]: kept };
    this.addedBytes += bytesOf(log.results ? results : { results });
    this.set(call, { ...log, results: { ...log.results, ...results } });
  }

  /** True if an earlier run of a handler has made a call of the same group, which this run has not repeated yet. */
  mayReplaceEarlier({ run, name }: Call, made: ReadonlySet<string>): boolean {
    if (this.unrepeated?.made !== made) {
      const logs = this.changed.get(run) ?? this.before?.[run] ?? {};
      const byPack = unrepeatedInPacks.get(made) ?? new WeakMap();
      unrepeatedInPacks.set(made, byPack);
      this.unrepeated = { made, all: [unrepeatedIn(recentLogs(logs), made)] };
      for (const packed of packedLogs(logs)) {
        if (!byPack.has(packed)) byPack.set(packed, unrepeatedIn(packed, made));
        this.unrepeated.all.push(byPack.get(packed)!);
      }
    }
    const group = groupOf(name);
    for (const byGroup of this.unrepeated.all) {
      const names = byGroup.get(group) ?? [];
      while (names.length > 0 && made.has(names.at(-1)!)) names.pop();
      if (names.length > 0) return true;
    }
    return false;
  }

  /** Records that the input of this call may vary between runs, so a later release may give it a key. */
  markHeld(call: Call): void {
    const mark = { ...call, name: HELD_GROUP + groupOf(call.name) };
    if (this.logOf(mark) || this.excessBytes > 0) return;
    // Like a query, it is never listed as applied.
    const log: CallLog = { count: 0, isQuery: true };
    this.addedBytes += bytesOf({ [mark.name]: log });
    this.set(mark, log);
  }

  /** The calls to store with these messages. */
  finish(messages: readonly OutboxMessage[]): StoredOutbox['calls'] {
    if (!this.isChanged) return this.before;
    const calls = { ...this.before, ...Object.fromEntries(this.changed) };
    if (this.bytes < CALL_LIMITS.packBytes) return calls;
    const queued = new Set<string>();
    for (const message of messages) if ('to' in message && message.call) queued.add(message.call.name);
    for (const [run, logs] of this.changed) calls[run] = withFinishedPacked(logs, queued);
    return calls;
  }

  private set({ run, name }: Call, log: CallLog): void {
    if (!this.changed.has(run)) this.changed.set(run, { ...this.before?.[run] });
    this.changed.get(run)![name] = log;
  }
}

function groupOf(name: string): string {
  return name.slice(0, name.indexOf('.'));
}

function unrepeatedIn(logs: CallLogs, made: ReadonlySet<string>): Unrepeated {
  const byGroup: Unrepeated = new Map();
  for (const name in logs) {
    if (made.has(name) || logs[name]!.results?.[0]?.refusal) continue;
    const group = groupOf(name);
    if (!byGroup.has(group)) byGroup.set(group, []);
    byGroup.get(group)!.push(name);
  }
  return byGroup;
}
