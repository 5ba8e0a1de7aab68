// The CustomResourceDefinition kind. Deleting a definition deletes its objects first.

import * as t from 'io-ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { bulkOperationKind } from '../../../schemas/bulk-operation.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import {
  type CustomResourceDefinition as Definition,
  definitionKind,
  HOSTED,
} from '../../../schemas/custom/definition.ts';
import { upgradedCondition } from '../../../schemas/custom/upgrade.ts';
import { deadLetterKind } from '../../../schemas/dead-letter.ts';
import { Findings } from '../../../schemas/findings.ts';
import { groupOf } from '../../../schemas/kind.ts';
import { builtInKinds, isBuiltInGroup } from '../../../schemas/kind-table.ts';
import { invalid } from '../../../schemas/validate.ts';
import { simulatedBackendReason } from '../../admission/webhooks/call.ts';
import { type EffectScope, outboxOf } from '../../machines/index.ts';
import { defineKind, deleteObject, summarize, writeObjects } from '../../resources/index.ts';
import {
  hasHost,
  OUTSIDE_WRITE,
  objectBucket,
  removePagesOf,
  type View,
  type ViewEntry,
} from '../../runtime/index.ts';
import { definitionMachine } from './machine.ts';

const namesSummary = summarize(({ record }: ViewEntry<Definition>) => {
  const { group, names } = record.object.spec!;
  return { group, kind: names.kind, plural: names.plural };
});

export const CustomResourceDefinition = defineKind({
  schema: definitionKind,
  machine: definitionMachine,
  events: t.type({ type: t.literal('definition.drained'), isEmpty: t.boolean }),
  effects: {
    deleteObjects: async ({ force }, scope) => ({
      type: 'definition.drained',
      isEmpty: await deleteObjects(force, scope),
    }),
  },
  admission: {
    validate({ object, oldObject, warn }, host) {
      if (!oldObject) checkNamesFree(object, host.view);
      const webhook = object.spec!.conversion?.webhook;
      const skipReason = webhook && simulatedBackendReason(webhook.clientConfig, host);
      if (skipReason)
        warn(`the conversion webhook will be skipped, so versions differ only in apiVersion: ${skipReason}`);
    },
  },
  statusOwnership: { ownConditions: ['Terminating'] },
  status({ context: { object, storedVersions } }) {
    const { creationTimestamp, deletionTimestamp } = object.metadata;
    const condition = (
      type: string,
      reason: string,
      message: string,
      lastTransitionTime = creationTimestamp,
    ) => ({ type, status: 'True', reason, message, lastTransitionTime });
    const conditions = [
      condition('NamesAccepted', 'NoConflicts', 'no conflicts found'),
      condition('Established', 'InitialNamesAccepted', 'the initial names have been accepted'),
    ];
    const upgraded = upgradedCondition(object);
    if (deletionTimestamp)
      conditions.push(
        condition(
          'Terminating',
          'InstanceDeletionInProgress',
          'objects are being deleted',
          deletionTimestamp,
        ),
      );
    return {
      acceptedNames: object.spec!.names,
      conditions: [...conditions, ...(upgraded ? [upgraded] : [])],
      storedVersions,
    };
  },
});

function checkNamesFree({ metadata, spec }: Definition, view: View): void {
  const taken = [
    ...(isBuiltInGroup(spec!.group) ? builtInKinds() : [deadLetterKind, bulkOperationKind]).map((kind) => ({
      ...kind,
      group: groupOf(kind),
    })),
    ...[...view.all(definitionKind.plural)]
      .map(namesSummary)
      .filter(({ plural }) => plural !== spec!.names.plural),
  ];
  const findings = new Findings();
  for (const field of ['plural', 'kind'] as const) {
    const name = spec!.names[field];
    if (taken.some((other) => other.group === spec!.group && other[field] === name)) {
      findings.invalid(`spec.names.${field}`, name, `is already in use in the group ${spec!.group}`);
    }
  }
  if (!findings.clean) throw invalid(definitionKind, metadata.name, findings.causes);
}

/** Resolves to true when no object is left. With `force`, the objects' finalizers and cleanup are skipped. */
async function deleteObjects(force: boolean, scope: EffectScope): Promise<boolean> {
  const { world, cluster, object } = scope;
  const plural = storagePlural(object.metadata.name);
  const bucket = await objectBucket({ world, cluster });
  const view = await scope.view.ofKind(plural);
  await view.reach(await bucket.lastRevision());
  await view.idle.load(plural);
  const entries = [...view.all(plural)];
  // If no process hosts a user's kind, no actor can run its cleanup. Deleting the records uninstalls the kind.
  const isHosted = Boolean(object.metadata.annotations?.[HOSTED]);
  const isRunning = isHosted && (await hasHost(world.bus, subjectsOf(cluster), plural));
  if (force || (isHosted && !isRunning)) {
    if (!force && entries.some(({ record }) => outboxOf(record)?.messages?.length)) {
      const message =
        'its actors have undelivered messages: start a replica, or discard them by removing the finalizer';
      scope.recordEvent({ type: 'Warning', reason: 'UndeliveredMessages', message });
      return false;
    }
    for (const { key, revision, record } of entries) {
      const deletedAt = await bucket.delete(key, revision);
      await removePagesOf({ bucket, world }, idOfKey(key), record);
      await view.reach(deletedAt);
      if (isRunning && scope.view.isSelective) await scope.ask(idOfKey(key), OUTSIDE_WRITE).catch(() => {});
    }
  } else {
    const live = entries.filter(({ record }) => record.object.metadata.deletionTimestamp === undefined);
    await writeObjects({ writes: live.map(deleteObject) }, { ...scope, view });
  }
  return view.count(plural) === 0 && view.idle.isWhole(plural);
}
