// Combines the status that an actor computes with the status that clients write. Pure.
//
// As in Kubernetes, a write is stored as it was sent, so its reply and watches show it. If it changed a field that the
// actor owns, the same commit stores the corrected status and a deadline, which applies the correction also after a
// crash. Fields and conditions that the actor does not own are kept in the record, and added at every commit.

import { HEADER } from '../../../messaging/envelope.ts';
import { isPlainObject, sameJson } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { accepted, type Stage, storing, type Turn, withoutDeadline } from '../../machines/index.ts';
import type { ActorRecord, Decision } from '../../runtime/index.ts';
import type { ActorDefinition } from '../definition/definition.ts';

/** The ID of the deadline that applies the correction. */
const CORRECTION = 'kernel.status';

type Status = Readonly<Record<string, unknown>>;

interface Selection {
  field(name: string): boolean;
  condition(type: unknown): boolean;
}

interface Condition {
  readonly type?: unknown;
}

/** The decision for the deadline of a correction; undefined for any other message. */
export function decideCorrection({ message: { origin }, before }: Turn): Decision | undefined {
  if (origin.type !== 'timer' || origin.deadline !== CORRECTION || !before?.actor.correctedStatus)
    return undefined;
  const { correctedStatus: status, ...actor } = withoutDeadline(before, CORRECTION).actor;
  return accepted(storing({ object: { ...before.object, status }, actor }));
}

/** Returns the stage that adds the clients' part to the status that a step has computed. */
export function clientStatusStage({ status, statusOwnership, isHosted }: ActorDefinition): Stage<Turn> {
  const { clientFields = [], ownConditions = [] } = statusOwnership ?? {};
  const allowed: Selection = {
    field: isHosted ? () => true : (name) => clientFields.includes(name),
    condition: (type) => type !== 'Quarantined' && !ownConditions.includes(type as string),
  };
  return (decision, { before, write, nowMs }) => {
    const { record: computed } = decision;
    if (!computed || !before || !status) return decision;
    const isWrite = write?.event === 'object.statusChanged';
    if (!isWrite && !before.actor.clientStatus && !before.actor.correctedStatus) return decision;
    const record = isWrite
      ? afterWrite(before, statusOf(write.object), computed, allowed, nowMs)
      : afterStep(before, computed);
    const result = isWrite && (sameJson(before.object, record.object) ? 'unchanged' : 'configured');
    const headers = result ? { ...decision.headers, [HEADER.result]: result } : decision.headers;
    return { ...decision, record, object: decision.object && record.object, headers };
  };
}

function afterStep(before: ActorRecord, { object, actor }: ActorRecord): ActorRecord {
  const { clientStatus: previous, correctedStatus } = before.actor;
  // This commit did not compute the status.
  if (object.status === before.object.status)
    return { object, actor: { ...actor, clientStatus: previous, correctedStatus } };
  const own = statusOf(object);
  const clientStatus = select(previous ?? {}, {
    field: (name) => own[name] === undefined,
    condition: (type) => !conditionOf(own, type),
  });
  return {
    object: { ...object, status: merge(own, clientStatus) },
    actor: {
      ...actor,
      deadlines: withoutCorrection(actor.deadlines),
      clientStatus,
      correctedStatus: undefined,
    },
  };
}

function afterWrite(
  before: ActorRecord,
  written: Status,
  { object, actor }: ActorRecord,
  allowed: Selection,
  nowMs: number,
): ActorRecord {
  const clientStatus = clientPartOf(written, statusOf(object), before, allowed);
  const corrected = merge(statusOf(object), clientStatus);
  const status = withChanges(corrected, statusOf(before.object), written);
  const deadlines = withoutCorrection(actor.deadlines);
  const correction = sameJson(status, corrected)
    ? { deadlines, correctedStatus: undefined }
    : { deadlines: { ...deadlines, [CORRECTION]: nowMs }, storedAt: nowMs, correctedStatus: corrected };
  return { object: { ...object, status }, actor: { ...actor, clientStatus, ...correction } };
}

/** The written fields and conditions that the actor neither computes now, nor computed before, nor declares. */
function clientPartOf(
  written: Status,
  own: Status,
  before: ActorRecord,
  allowed: Selection,
): Status | undefined {
  const { clientStatus: previous = {}, correctedStatus: stored = statusOf(before.object) } = before.actor;
  return select(written, {
    field: (name) =>
      allowed.field(name) &&
      own[name] === undefined &&
      (stored[name] === undefined || previous[name] !== undefined),
    condition: (type) =>
      allowed.condition(type) &&
      !conditionOf(own, type) &&
      (!conditionOf(stored, type) || conditionOf(previous, type) !== undefined),
  });
}

/** Returns `corrected` with what the write changed. A condition of the actor's that the write omits is kept. */
function withChanges(corrected: Status, before: Status, written: Status): Status {
  const isShown = (was: unknown, wanted: unknown, actual: unknown) =>
    !sameJson(was, wanted) && !includes(actual, wanted);
  const changed = Object.keys({ ...before, ...written })
    .filter((name) => name !== 'conditions' && isShown(before[name], written[name], corrected[name]))
    .map((name) => [name, written[name]]);
  const shown = conditionsOf(written).filter((one) =>
    isShown(conditionOf(before, one.type), one, conditionOf(corrected, one.type)),
  );
  const conditions = [
    ...conditionsOf(corrected).map((one) => shown.find(({ type }) => type === one.type) ?? one),
    ...shown.filter(({ type }) => !conditionOf(corrected, type)),
  ];
  const all = { ...corrected, ...Object.fromEntries(changed), ...(shown.length > 0 && { conditions }) };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}

/** True if `actual` only adds fields to `wanted`, such as the time of a condition. */
function includes(actual: unknown, wanted: unknown): boolean {
  if (!isPlainObject(actual) || !isPlainObject(wanted)) return sameJson(actual, wanted);
  return Object.entries(wanted).every(([name, value]) => sameJson(actual[name], value));
}

/** Undefined if nothing is selected. */
function select(status: Status, test: Selection): Status | undefined {
  const fields = Object.entries(status).filter(([name]) => name !== 'conditions' && test.field(name));
  const conditions = conditionsOf(status).filter(({ type }) => test.condition(type));
  if (conditions.length > 0) fields.push(['conditions', conditions]);
  return fields.length > 0 ? Object.fromEntries(fields) : undefined;
}

function merge(own: Status, client: Status | undefined): Status {
  if (!client) return own;
  const conditions = [...conditionsOf(own), ...conditionsOf(client)];
  return { ...own, ...client, ...(client.conditions !== undefined && { conditions }) };
}

function statusOf({ status }: KubeObject): Status {
  return isPlainObject(status) ? status : {};
}

/** The status of a user's kind has no schema, so `conditions` can be anything. */
function conditionsOf({ conditions }: Status): Condition[] {
  return Array.isArray(conditions) ? conditions.filter(isPlainObject) : [];
}

function conditionOf(status: Status, type: unknown): Condition | undefined {
  return conditionsOf(status).find((one) => one.type === type);
}

function withoutCorrection({ [CORRECTION]: _due, ...deadlines }: Readonly<Record<string, number>>) {
  return deadlines;
}
