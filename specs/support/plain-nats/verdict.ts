// Judges one event by what the callers of both sides saw.
import { setTimeout as sleep } from 'node:timers/promises';
import type { JetStreamManager } from '@nats-io/jetstream';
import type { Program } from '../../../bench/patterns/pods.ts';
import { doneAt, longestWaitMs, type Operation, type Records } from '../../../bench/patterns/records.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import { slowdown } from '../load.ts';
import { ackWaitMsOf, PATTERNS } from './programs.ts';

/** How much longer one side can wait only because it has waited for the CPU, on an idle computer. */
const NOISE_MS = 1_000;
/** A client tries to reconnect every 2 s, so one side can just miss the return of its server. */
const RECONNECT_MS = 2_200;
/** NATS elects a leader within this time. Chance decides which streams and consumers need one. */
const ELECTION_MS = 10_000;
/** nats.js replaces a lost pull or ordered consumer after two missed heartbeats. */
const HEARTBEATS_MS = 45_000;
const SETTLE_MS = 90_000;

export interface Side {
  readonly records: Records;
  manager(): Promise<JetStreamManager>;
  start(program: Program): Promise<void>;
  rollOut(program: Program): Promise<void>;
  stop(program: Program): Promise<void>;
  remove(): Promise<void>;
}

/** What one pattern has suffered. */
export interface Result {
  /** The operations that failed, or that no worker got. */
  readonly lost: number;
  /** The messages that a stream has acknowledged, and that no worker got or whose job has stayed open. */
  readonly abandoned: number;
  /** The jobs that were handled again. */
  readonly repeated: number;
  /** The messages that a reader got out of their order. */
  readonly misordered: number;
  readonly waitMs: number;
  readonly errors: readonly string[];
}

export interface Outcome {
  readonly results: Readonly<Record<string, Result>>;
  readonly disconnections: number;
  /** The clients that have given up. */
  readonly closed: number;
  readonly operations: readonly Operation[];
}

/** What is left to chance on both sides: nothing, the messages in transit on a connection, or also JetStream's leaders. */
export type Chance = 'none' | 'connections' | 'leaders';

/** Polls until the condition holds. A side that never recovers is judged by what it has done by then. */
async function settle(isSettled: () => boolean | Promise<boolean>): Promise<void> {
  const endsAt = Date.now() + SETTLE_MS;
  while (!(await isSettled()) && Date.now() < endsAt) await sleep(500);
}

/** Resolves to the patterns that do not work, after waiting for each to complete its newest operations. */
export async function untilServed({ records }: Side, patterns: readonly string[]): Promise<string[]> {
  const since = Date.now();
  const unserved = () => {
    const operations = records.operations(since).filter(({ endedAt }) => endedAt !== undefined);
    return patterns.filter((name) => {
      const count = Math.ceil(1_000 / PATTERNS[name]!.intervalMs);
      const own = operations.filter(({ pattern }) => pattern === name);
      const sinceFailure = own.slice(own.findLastIndex(({ error }) => error !== undefined) + 1);
      return sinceFailure.filter((operation) => doneAt(operation) !== undefined).length < count;
    });
  };
  await settle(() => unserved().length === 0);
  return unserved();
}

/** The stored messages that no worker has got, or that their consumer has not seen acknowledged. */
async function unfinished(side: Side, operations: readonly Operation[]): Promise<Operation[]> {
  const stored = operations.filter(({ sequence }) => sequence !== undefined);
  const floors = new Map<string, number>();
  for (const name of new Set(stored.map(({ pattern }) => pattern))) {
    if (PATTERNS[name]!.sort !== 'job') continue;
    const info = side.manager().then(({ consumers }) => consumers.info('JOBS', name));
    floors.set(name, (await info.catch(() => undefined))?.ack_floor.stream_seq ?? 0);
  }
  return stored.filter(
    ({ pattern, sequence, deliveries }) =>
      deliveries.length === 0 || sequence! > (floors.get(pattern) ?? sequence!),
  );
}

function misordered({ records }: Side, pattern: string, since: number): number {
  const lines = records.lines('read', since).filter((line) => line.pattern === pattern);
  return [...groupBy(lines, ({ process }) => process).values()].flatMap((own) =>
    own.filter(({ sequence }, i) => i > 0 && sequence !== own[i - 1]!.sequence! + 1),
  ).length;
}

/** Waits for the end of every operation that was sent between the two times. */
export async function outcomeOf(side: Side, since: number, until: number): Promise<Outcome> {
  const { records } = side;
  const sent = () => records.operations(since, until);
  await settle(
    async () =>
      sent().every(({ endedAt }) => endedAt !== undefined) && (await unfinished(side, sent())).length === 0,
  );
  const operations = sent();
  const abandoned = await unfinished(side, operations);
  const resultOf = (name: string, own: readonly Operation[]): Result => ({
    lost: own.filter((operation) => doneAt(operation) === undefined).length,
    abandoned: abandoned.filter(({ pattern }) => pattern === name).length,
    repeated:
      PATTERNS[name]!.sort === 'job' ? own.filter(({ deliveries }) => deliveries.length > 1).length : 0,
    misordered: misordered(side, name, since),
    waitMs: longestWaitMs(own.slice(0, own.findLastIndex((operation) => doneAt(operation)) + 1)),
    errors: [...new Set(own.flatMap(({ error }) => error ?? []))],
  });
  const patterns = [...groupBy(operations, ({ pattern }) => pattern)];
  return {
    results: Object.fromEntries(patterns.map(([name, own]) => [name, resultOf(name, own)])),
    disconnections: records.lines('disconnected', since).length,
    closed: records.lines('closed', since).length,
    operations,
  };
}

/** By how much two runs of a pattern on plain NATS can differ. */
function marginsOf(name: string, chance: Chance) {
  const { sort, intervalMs, usesJetStream } = PATTERNS[name]!;
  const noiseMs = NOISE_MS * slowdown();
  const exact = { lost: 0, abandoned: 0, repeated: 0, misordered: 0, waitMs: noiseMs };
  if (chance === 'none') return exact;
  const hasElection = chance === 'leaders' && usesJetStream;
  const outageMs = RECONNECT_MS + noiseMs + (hasElection ? ELECTION_MS : 0);
  const count = Math.ceil(outageMs / intervalMs);
  const redeliveryMs = sort === 'job' ? ackWaitMsOf(name) : 0;
  const heartbeatsMs = sort === 'news' || (hasElection && sort === 'job') ? HEARTBEATS_MS : 0;
  return { ...exact, lost: count, repeated: count, waitMs: outageMs + Math.max(redeliveryMs, heartbeatsMs) };
}

/** One line for each way in which the pods were worse off. */
export function disadvantages(pods: Outcome, plain: Outcome, chance: Chance): string[] {
  const found = Object.entries(plain.results).flatMap(([name, theirs]) => {
    const ours = pods.results[name];
    if (!ours) return [`${name}: nothing was sent`];
    const margins = marginsOf(name, chance);
    return (Object.keys(margins) as (keyof typeof margins)[])
      .filter((measure) => ours[measure] > theirs[measure] + margins[measure])
      .map((measure) => `${name}: ${measure} is ${ours[measure]}, not ${theirs[measure]} [${ours.errors}]`);
  });
  return pods.closed > plain.closed ? [...found, `${pods.closed} clients gave up`] : found;
}
