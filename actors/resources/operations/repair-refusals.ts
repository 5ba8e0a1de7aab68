// The part of `retry` and `cancel` that concerns projections: `cancel` sets a refused actor aside, and `retry` has it
// delivered again. Both only change the stored list, which the replica that runs the projection reads every second.
import type { RepairResult } from '../../../messaging/actor-operations.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { isDryRun } from '../../../messaging/verb-options.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { type ActorResponse, recordIn, throwNoLeader, updatePlainRecord } from '../../runtime/index.ts';
import type { ResourceHost } from '../registry/registry.ts';
import { checkStored, conditionOf, conditionText } from './condition.ts';
import type { OperationRequest } from './operate.ts';
import {
  failureOfRefusal,
  projectionId,
  type RefusedChange,
  readRefusals,
  updateRefusals,
} from './refused-changes.ts';
import { repair } from './repair.ts';

/** A projection that runs answers, and one that keeps failing stores its position far more often than this. */
const ABANDONED_MS = 600_000;
const ASK_MS = 1_500;
const DROPPED = 'actors that it had refused were cancelled while it did not run';
const NOTHING: RepairResult = {
  apiVersion: 'troupe.dev/v1',
  kind: 'RepairResult',
  work: 0,
  messages: 0,
  skipped: 0,
};

/** A request that selects the cause of a refusal leaves the actor's own work alone. Errors: those of {@link repair}. */
export async function repairWithRefusals(
  host: ResourceHost,
  request: OperationRequest,
): Promise<ActorResponse> {
  const { id, kind, body, message } = request;
  if ((body as { continue?: unknown } | undefined)?.continue !== undefined) return repair(host, request);
  const key = keyOf(id);
  const { cause, ...condition } = conditionOf(message) ?? {};
  // A set's `cancel` has the actor's UID. Without a cause, it would also skip the actor that an outage has listed.
  if (request.operation === 'cancel' && condition.uid && !cause) return repair(host, request);
  const { items } = await readRefusals(host.bucket, id.plural, { confirmed: true }).catch(throwNoLeader);
  const refusals = items.filter(
    (one) =>
      one.key === key &&
      (!cause || one.request === digestOf(request) || failureOfRefusal(one).cause === cause),
  );
  if (refusals.length === 0) return repair(host, request);
  if (cause && Object.keys(condition).length > 0)
    checkStored(kind, { options: { condition: conditionText(condition) } }, await host.bucket.get(key));
  const own = cause ? NOTHING : await repairIfFound(host, request);
  let { work } = own;
  for (const refusal of refusals) if (await repairRefusal(host, request, refusal)) work += 1;
  const result = work + own.messages > 0 ? 'configured' : 'unchanged';
  return { value: { ...own, work }, headers: { [HEADER.result]: result } };
}

/** A projection can refuse the deletion of an actor. */
async function repairIfFound(host: ResourceHost, request: OperationRequest): Promise<RepairResult> {
  try {
    return (await repair(host, request)).value as RepairResult;
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return NOTHING;
    throw error;
  }
}

/** Resolves to false if there is nothing to do. */
async function repairRefusal(
  host: ResourceHost,
  request: OperationRequest,
  refusal: RefusedChange,
): Promise<boolean> {
  const { bucket } = host;
  const { plural } = request.id;
  const digest = digestOf(request);
  if (refusal.request === digest) return true;
  const isCancel = request.operation === 'cancel';
  const isDropped = isCancel && (await isAbandoned(host, plural, refusal.projection));
  if (isCancel && !isDropped && refusal.setAsideAt !== undefined) return false;
  if (isDryRun(request.message.options)) return true;
  const isSame = ({ key, projection }: RefusedChange) =>
    key === refusal.key && projection === refusal.projection;
  if (isDropped) {
    await requestRebuild(host, plural, refusal.projection);
    await updateRefusals(bucket, plural, (items) => items.filter((one) => !isSame(one)));
    return true;
  }
  const setAsideAt = isCancel ? await bucket.lastRevision() : undefined;
  await updateRefusals(bucket, plural, (items) =>
    items.map((one) => (isSame(one) ? { ...one, setAsideAt, request: digest } : one)),
  );
  return true;
}

/** Nothing else would remove the refusals of a projection that the service no longer has. */
async function isAbandoned(
  { bucket, world, subjects }: ResourceHost,
  plural: string,
  name: string,
): Promise<boolean> {
  const entry = await bucket.get(keyOf(projectionId(plural, name)));
  const position = entry && recordIn(entry)?.object.status;
  if (!position) return false;
  if (position.staleBecause !== DROPPED && world.clock.now() - entry.createdAt < ABANDONED_MS) return false;
  return world.bus.request(subjects.projection(plural, name), new Uint8Array(0), { timeoutMs: ASK_MS }).then(
    () => false,
    () => true,
  );
}

/** If the projection ever runs again, it then skips no actor. */
async function requestRebuild({ bucket }: ResourceHost, plural: string, name: string): Promise<void> {
  await updatePlainRecord(bucket, projectionId(plural, name), (record) => {
    const { object } = record!;
    return { ...record!, object: { ...object, status: { ...object.status, staleBecause: DROPPED } } };
  });
}

function digestOf({ message }: OperationRequest): string {
  return sha256(message.id).slice(0, 12);
}
