// Effects of the VolumeSnapshotContent actor: asks a node that runs its driver to create or delete the snapshot, and
// reads its VolumeSnapshot from the store. All are idempotent, and the machine makes the decisions.
import { asTroupeError } from '../../../messaging/envelope.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { SnapshotAnswer } from '../../../schemas/protocols/snapshot.ts';
import { UnprovisionAnswer } from '../../../schemas/protocols/volume.ts';
import type { SnapshotContent } from '../../../schemas/volume/snapshot-content.ts';
import type { EffectScope, Occurrence, PerformEffect } from '../../kernel/registry/definition.ts';
import { readKept } from '../../kernel/store/kept.ts';
import { secretOfContent, secretsFor } from '../driver-secrets.ts';
import { askMaker, REFUSALS } from '../makers.ts';
import { driverNameFor, managerOf, parametersOf } from '../snapshot/object.ts';
import { storageTableOf } from '../table.ts';
import { specOf } from './machine.ts';

/** Retries without an outcome after which the error is reported. */
const PATIENT = 2;

/** Returns a node or service that runs the driver, or undefined if none is available. */
function makerOf({ object, view, uid }: EffectScope<SnapshotContent>): string | undefined {
  const manager = managerOf(object);
  const isAllowed = ({ name }: { name: string }) => manager === undefined || name === manager;
  return storageTableOf(view).makerFor(specOf(object).driver, uid, undefined, isAllowed);
}

const nobody = ({ driver }: { driver: string }) => `no ready node with access to it runs ${driver}`;

const take: PerformEffect<SnapshotContent> = async ({ repeats }: { repeats: number }, scope) => {
  const { object } = scope;
  const { driver, source } = specOf(object);
  const maker = makerOf(scope);
  // On a retry the failure is not final, since an earlier request may have created the snapshot.
  const failed = (message: string) => ({
    type: repeats === 0 ? 'content.refused' : 'content.stuck',
    message,
  });
  if (maker === undefined) return failed(nobody({ driver }));
  let secrets: object;
  try {
    secrets = await secretsFor(secretOfContent(object), scope);
  } catch (error) {
    return failed(asTroupeError(error).message);
  }
  try {
    const body = {
      name: driverNameFor(object),
      driver,
      source,
      parameters: parametersOf(object),
      ...secrets,
    };
    const order = { maker, verb: 'snapshot', body, answer: SnapshotAnswer } as const;
    const { done, ...taken } = await askMaker(order, scope);
    return done ? { type: 'content.taken', ...taken } : undefined;
  } catch (error) {
    const { message } = asTroupeError(error);
    if (hasCode(error, ...REFUSALS)) return { type: 'content.refused', message };
    return repeats >= PATIENT ? { type: 'content.stuck', message } : undefined;
  }
};

const verify: PerformEffect<SnapshotContent> = async (_params, scope) => {
  const { namespace = '', name = '', uid } = specOf(scope.object).volumeSnapshotRef;
  if (!uid) return { type: 'content.free' };
  const bucket = await scope.world.store.bucket(bucketsOf(scope.cluster).objects);
  const snapshot = await readKept(bucket, { plural: 'volumesnapshots', namespace, name });
  const { metadata } = snapshot?.record.object ?? {};
  const isThere = metadata?.uid === uid && metadata.deletionTimestamp === undefined;
  return { type: isThere ? 'content.kept' : 'content.free' };
};

const remove: PerformEffect<SnapshotContent> = async ({ handle }: { handle: string }, scope) => {
  const { object } = scope;
  const { driver } = specOf(object);
  const maker = makerOf(scope);
  if (maker === undefined) return { type: 'content.stuck', message: nobody({ driver }) };
  try {
    const secrets = await secretsFor(secretOfContent(object), scope);
    const body = { name: driverNameFor(object), driver, handle, ...secrets };
    const order = { maker, verb: 'unsnapshot', body, answer: UnprovisionAnswer } as const;
    return (await askMaker(order, scope)).done ? { type: 'content.removed' } : undefined;
  } catch (error) {
    return { type: 'content.stuck', message: asTroupeError(error).message };
  }
};

const note: PerformEffect<SnapshotContent> = async (occurrence: Occurrence, scope) => {
  scope.note(occurrence);
  return undefined;
};

export const contentEffects = { take, verify, remove, note };
