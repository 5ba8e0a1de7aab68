// The names that the context fields of built-in kinds had up to 0.3.0.
import { type Fields, type Step, withContext } from './stored-record.ts';

/**
 * New name by former name. `fields` renames within the value, and `each` within every value of a map. No new name may
 * be a former name of the same object, so that renaming twice changes nothing.
 */
interface FieldNames {
  readonly [former: string]:
    | string
    | { readonly to: string; readonly fields?: FieldNames; readonly each?: FieldNames };
}

function renameFields(names: FieldNames): Step {
  return (record) => withContext(record, renamed(record.actor.context, names));
}

function renamed(value: Fields, names: FieldNames): Fields {
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).map(([name, inner]) => {
    const rule = Object.hasOwn(names, name) ? names[name]! : name;
    if (typeof rule === 'string') return [rule, inner];
    const { to, fields, each } = rule;
    if (inner && fields) return [to, renamed(inner as Fields, fields)];
    if (!inner || !each) return [to, inner];
    const items = Object.entries(inner).map(([key, item]) => [key, renamed(item, each)]);
    return [to, Object.fromEntries(items)];
  });
  return Object.fromEntries(entries);
}

export const nodeFields = renameFields({
  heldAt: 'grantedAt',
  contested: 'contender',
  described: 'reportedStatus',
});

export const podFields = renameFields({
  foreign: 'clientConditions',
  counted: 'counterNode',
  pinned: 'hasUserNodeName',
  unplaced: 'schedulingFailure',
  unplacedAt: 'schedulingFailedAt',
  asked: 'nodeRefusals',
  helpedBy: 'queueingHints',
});

export const budgetFields = renameFields({
  counted: { to: 'podCount', fields: { present: 'activePods', fault: 'error' } },
  turnedAt: 'lastTransitionAt',
});

export const claimFields = renameFields({
  waits: 'pendingReason',
  asks: 'selectedVolume',
  order: { to: 'provisionPlan', fields: { isChosen: 'isPodNode', place: 'topology' } },
  has: 'boundVolume',
  waitsForRoomSince: 'resizePendingSince',
  trouble: 'expansionError',
  repeats: 'retries',
  passedOnAt: 'handoverRetry',
  missing: { to: 'missingNode', fields: { repeats: 'retries' } },
});

export const volumeFields = renameFields({
  trouble: 'deletionError',
  lostMachines: 'forceDetachedNodeIds',
});

export const snapshotFields = renameFields({
  waits: 'pendingReason',
  since: 'pendingSince',
  asks: { to: 'contentToBind', fields: { order: 'plan' } },
  seen: 'contentStatus',
  repeats: 'retries',
});

export const contentFields = renameFields({ taken: 'driverStatus', repeats: 'retries' });

export const replicaSetFields = renameFields({
  drawn: 'generatedNames',
  making: 'podsToCreate',
  ending: 'podsToDelete',
  tally: 'counts',
  isHeldBack: 'isBackingOff',
  order: { to: 'lastScaleRequest', fields: { by: 'deploymentUid', number: 'sequence' } },
});

export const deploymentFields = renameFields({
  number: 'lastSequence',
  orders: {
    to: 'scaleRequests',
    each: { number: 'sequence', most: 'maxPods', least: 'minPods', allowed: 'maxReplicas' },
  },
  making: 'setToCreate',
  ending: 'setsToDelete',
  sums: { to: 'totals', fields: { wanted: 'specReplicas' } },
  seenAt: 'viewRevision',
});

/** For DaemonSets and StatefulSets. */
export const controllerFields = renameFields({
  drawn: 'lastPodNumber',
  making: 'podsToCreate',
  ending: 'podsToDelete',
  tally: 'counts',
  seenAt: 'viewRevision',
});

export const jobFields = renameFields({
  drawn: 'generatedNames',
  pods: { to: 'pods', each: { isTold: 'isDeletedByJob' } },
  making: 'podsToCreate',
  ending: 'podsToDelete',
  releasing: 'podsToRelease',
  tally: 'podCounts',
  heldUntil: 'backoffUntil',
  target: 'outcome',
  seenAt: 'viewRevision',
});

export const cronJobFields = renameFields({
  making: 'jobToCreate',
  madeFor: 'lastScheduledAt',
  ending: 'jobsToDelete',
  wokenAt: 'timerFiredAt',
  seenAt: 'viewRevision',
});
