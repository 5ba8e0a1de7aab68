// The VolumeSnapshotClass actor. A class of the built-in provisioner asks a node to check its repository every day.

import { asTroupeError } from '../../../messaging/envelope.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { CheckAnswer } from '../../../schemas/protocols/snapshot.ts';
import { timestamp } from '../../../schemas/time.ts';
import { LOCAL_PATH } from '../../../schemas/volume/local-path.ts';
import { PRUNE_FAILED, READ_ONLY, resticParameters } from '../../../schemas/volume/restic.ts';
import { type SnapshotClass, snapshotClassKind } from '../../../schemas/volume/snapshot-class.ts';
import type { EffectScope, PerformEffect } from '../../machines/index.ts';
import { type Admission, defineKind, forbidden } from '../../resources/index.ts';
import { readDriverSecrets } from '../driver-secrets.ts';
import { callProvisioner } from '../provisioners.ts';
import { storageTableOf } from '../table.ts';
import {
  CHECK_ERROR,
  CHECKED_AT,
  classesOf,
  DAMAGE,
  DAMAGED_AT,
  damageMessage,
  HEALTH_MANAGER,
} from './health.ts';
import { CheckDue, snapshotClassMachine } from './machine.ts';

const INTERVAL_MS = 86_400_000;
const AFTER_FAILURE_MS = 600_000;
/** The Secret and the nodes of a new class may not exist yet. */
const FIRST_CHECK_MS = 60_000;
const POLL_MS = 5_000;

function dueAt({ metadata: { annotations = {}, creationTimestamp = '' } }: SnapshotClass): number {
  const checkedAt = Date.parse(annotations[CHECKED_AT] ?? '');
  if (Number.isNaN(checkedAt)) return Date.parse(creationTimestamp) + FIRST_CHECK_MS;
  return checkedAt + (DAMAGE in annotations || CHECK_ERROR in annotations ? AFTER_FAILURE_MS : INTERVAL_MS);
}

async function requestCheck(scope: EffectScope<SnapshotClass>): Promise<CheckAnswer> {
  const { annotations = {} } = scope.object.metadata;
  const { repository, secret } = resticParameters(scope.object.parameters ?? {});
  const table = storageTableOf(scope.view);
  // A check that began before the damage was found has another name, so its result cannot clear the damage.
  const name = [scope.uid, annotations[CHECKED_AT], annotations[DAMAGED_AT]].join('/');
  const target = table.selectProvisioner(LOCAL_PATH, name);
  if (target === undefined) throw new TroupeError('UNAVAILABLE', `no ready node runs ${LOCAL_PATH}`);
  const isReadOnly = classesOf(repository, table).some(
    ({ metadata }) => metadata.annotations?.[READ_ONLY] !== undefined,
  );
  const prunes = !isReadOnly && annotations[DAMAGE]?.startsWith(PRUNE_FAILED) === true;
  const body = { name, repository, prunes, ...(await readDriverSecrets(secret, scope)) };
  return callProvisioner({ target, verb: 'checkrepository', body, replyCodec: CheckAnswer }, scope);
}

/** Resolves to the annotations to change, or to undefined while the check runs. */
async function runCheck(scope: EffectScope<SnapshotClass>): Promise<object | undefined> {
  const { annotations = {} } = scope.object.metadata;
  try {
    const { done, damage } = await requestCheck(scope);
    if (!done) return undefined;
    if (damage === undefined) return { [CHECK_ERROR]: null, [DAMAGE]: null, [DAMAGED_AT]: null };
    scope.recordEvent({ type: 'Warning', reason: 'RepositoryDamaged', message: damageMessage(damage) });
    const since = annotations[DAMAGED_AT] ?? timestamp(scope.world.clock.now());
    return { [CHECK_ERROR]: null, [DAMAGE]: damage, [DAMAGED_AT]: since };
  } catch (error) {
    const { message } = asTroupeError(error);
    scope.recordEvent({ type: 'Warning', reason: 'RepositoryCheckFailed', message });
    return { [CHECK_ERROR]: message };
  }
}

const check: PerformEffect<SnapshotClass> = async ({ revision }: { revision: number }, scope) => {
  const changes = await runCheck(scope);
  if (!changes) return undefined;
  const annotations = { ...changes, [CHECKED_AT]: timestamp(scope.world.clock.now()) };
  const options = { fieldManager: HEALTH_MANAGER, resourceVersion: String(revision) };
  try {
    await scope.ask(scope.self, { type: 'object.patch', body: { metadata: { annotations } } }, { options });
  } catch (error) {
    if (!hasCode(error, 'CONFLICT', 'NOT_FOUND')) throw error;
  }
  return undefined;
};

/** Without the class, a trial of a restore would delete snapshots from the repository of its original. */
const protectReadOnly: Admission = {
  operations: ['DELETE'],
  validate({ id, object }) {
    if (object.metadata.annotations?.[READ_ONLY] === undefined) return;
    const fix = `unless the original of this restored cluster still runs, remove the annotation ${READ_ONLY}`;
    throw forbidden(id, `it keeps its repository read-only: ${fix}`);
  },
};

export const VolumeSnapshotClass = defineKind({
  schema: snapshotClassKind,
  machine: snapshotClassMachine,
  events: CheckDue,
  admission: protectReadOnly,
  effects: { check },
  needsReconcile: ({ record }) => (record.object as SnapshotClass).driver === LOCAL_PATH,
  observe({ context, nowMs, revision, requeueIn }) {
    const object: SnapshotClass = context.object;
    if (object.driver !== LOCAL_PATH) return undefined;
    const waitMs = dueAt(object) - nowMs;
    requeueIn(waitMs > 0 ? Math.min(waitMs, INTERVAL_MS) : POLL_MS);
    return waitMs > 0 ? undefined : { type: 'class.checkDue', revision };
  },
});
