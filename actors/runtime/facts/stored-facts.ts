// The setting that enables the stream of facts, and the facts that a commit then stores in its record. Their field
// is stored under the name `outbox`, which only this file uses.

import { FactLog, type FactLogLimits } from '../../../messaging/fact-log.ts';
import type { Bucket, Bus } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import {
  checkedRetention,
  clusterId,
  type FactSetting,
  type Retention,
} from '../store/compaction/retention.ts';
import { readPlainRecord, updatePlainRecord } from '../store/record/plain-records.ts';
import type { ActorRecord, CommittedFact, RecordOf } from '../store/record/record.ts';
import type { View } from '../store/view/view.ts';
import { ANNOUNCE, factName } from './facts.ts';

const DEFAULT_LIMITS: FactLogLimits = { maxAgeMs: 24 * 3_600_000, maxBytes: 256 * 2 ** 20 };
/** The details of one commit's facts must fit in the space that a record reserves besides its object. */
const MAX_DETAIL_BYTES = 2_048;

/** Undefined if the cluster does not store facts. */
export function factSettingIn(view: View): FactSetting | undefined {
  for (const { record } of view.all('clusters')) return settingOf(record);
  return undefined;
}

function settingOf(cluster: RecordOf<'clusters'> | undefined): FactSetting | undefined {
  return cluster?.object.spec?.factRetention;
}

/** Errors: `BAD_REQUEST`. */
export function checkedFactRetention(given: Retention | false | undefined): Retention | false | undefined {
  return given === undefined || given === false ? given : (checkedRetention(given, 'factRetention') ?? {});
}

/** Creates the stream and stores the setting. `false` turns it off and leaves the stream to expire. */
export async function saveFactSetting(
  bus: Bus,
  bucket: Bucket,
  cluster: string,
  wanted: Retention | false,
): Promise<void> {
  const before = settingOf((await readPlainRecord(bucket, clusterId(cluster)))?.record);
  const log = new FactLog(bus, cluster);
  const hasSize = !wanted || (wanted.maxBytes ?? before?.maxBytes) !== undefined;
  const maxBytes = hasSize ? DEFAULT_LIMITS.maxBytes : await log.reserve({ ...DEFAULT_LIMITS, ...wanted });
  const factRetention = wanted
    ? { ...DEFAULT_LIMITS, maxBytes, afterRevision: await bucket.lastRevision(), ...before, ...wanted }
    : undefined;
  if (sameJson(before, factRetention)) return;
  if (factRetention) await log.ensure(factRetention);
  await updatePlainRecord(bucket, clusterId(cluster), (record) => {
    if (!record) throw new TroupeError('NOT_FOUND', `the record of cluster "${cluster}" is missing`);
    return {
      ...record,
      object: { ...record.object, spec: { ...(record.object.spec as object), factRetention } },
    };
  });
}

/** The record to commit: unchanged unless the cluster stores facts. A fact's ID is unique, so each name counts once. */
export function withFacts(
  record: ActorRecord,
  decision: { readonly fact?: string; readonly effects: readonly { type: string; params: unknown }[] },
  view: View,
): ActorRecord {
  if (!factSettingIn(view)) return record;
  const facts = new Map<string, CommittedFact>(
    decision.fact ? [[decision.fact, { fact: decision.fact }]] : [],
  );
  let bytes = 0;
  for (const { type, params } of decision.effects) {
    if (type !== ANNOUNCE) continue;
    const given = params as CommittedFact;
    bytes += Buffer.byteLength(JSON.stringify(given));
    const { fact, emitted } = given;
    facts.set(factName(given), bytes > MAX_DETAIL_BYTES ? { fact, emitted, truncated: true } : given);
  }
  if (facts.size === 0) return record;
  return {
    ...record,
    actor: { ...record.actor, outbox: { id: record.actor.applied, facts: [...facts.values()] } },
  };
}

/**
 * The facts of the record's own commit, whose message ID is `applied`. Some commits copy the previous record, including
 * its facts.
 */
export function factsIn({ actor: { outbox: stored, applied } }: ActorRecord): readonly CommittedFact[] {
  return stored && stored.id === applied ? stored.facts : [];
}
