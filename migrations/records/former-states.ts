// The state names of record version 1, which 0.1.0 wrote, and 0.2.0 and 0.3.0 beside it. A workload was `working` or
// `resting`, and a Service or an Endpoints object was `present`. The rules that choose today's state are a frozen copy
// of those of the machines. They read the context with today's names, so these steps follow those of former-fields.ts.
import type { Step, StoredRecord } from './stored-record.ts';

/** A map or a list of the writes that an actor has yet to make. */
type Pending = object | undefined;
type Conditions = readonly { readonly type: string; readonly reason?: string }[];

interface PodWrites {
  readonly podsToCreate?: Pending;
  readonly podsToDelete?: Pending;
}

interface ControllerContext extends PodWrites {
  readonly generation?: number;
  readonly refusal?: unknown;
  readonly counts?: Readonly<Record<'desired' | 'replicas' | 'available' | 'updated', number>>;
}

interface ControllerSpec {
  readonly replicas?: number;
  readonly updateStrategy?: {
    readonly type?: string;
    readonly rollingUpdate?: { readonly partition?: number };
  };
}

const hasAny = (...all: Pending[]): boolean => all.some((one) => Object.keys(one ?? {}).length > 0);

/** The ID of a delayed transition's deadline ends with the name of its state, so it moves too. */
function inState(record: StoredRecord, value: string): StoredRecord {
  const { object, actor } = record;
  const suffix = `.${actor.value}`;
  const deadlines = Object.entries(actor.deadlines ?? {}).map(([id, at]) => [
    id.startsWith('xstate.after.') && id.endsWith(suffix) ? `${id.slice(0, -suffix.length)}.${value}` : id,
    at,
  ]);
  return { object, actor: { ...actor, value, deadlines: Object.fromEntries(deadlines) } };
}

function renameState<Context, Spec, Status>(
  former: string,
  stateFor: (context: Partial<Context>, object: StoredRecord<Context, Spec, Status>['object']) => string,
): Step {
  return (record) => {
    if (record.actor.value !== former) return record;
    const { object, actor } = record as StoredRecord<Context, Spec, Status>;
    return inState(record, stateFor(actor.context ?? {}, object));
  };
}

/** `working` has become `busy`, and `stateFor` chooses the state of a workload that was `resting`. */
function workloadStates<Context, Spec>(
  busy: string,
  stateFor: (context: Partial<Context>, object: StoredRecord<Context, Spec>['object']) => string,
): Step {
  const fromResting = renameState('resting', stateFor);
  return (record) => (record.actor.value === 'working' ? inState(record, busy) : fromResting(record));
}

export const replicaSetStates = workloadStates<
  PodWrites & { failure: unknown; counts: { generation: number; available: number } },
  { replicas?: number }
>('scaling', ({ podsToCreate, podsToDelete, failure, counts }, { spec }) => {
  if (hasAny(podsToCreate, podsToDelete)) return 'scaling';
  if (failure) return 'failing';
  const isAvailable = counts && counts.generation > 0 && counts.available === (spec?.replicas ?? 1);
  return isAvailable ? 'available' : 'progressing';
});

interface DeploymentContext {
  readonly setToCreate: unknown;
  readonly scaleRequests: Pending;
  readonly setsToDelete: Pending;
  readonly conditions: Conditions;
  readonly totals: Readonly<Record<'replicas' | 'updated' | 'available', number>>;
  readonly generation: number;
}

export const deploymentStates = workloadStates<DeploymentContext, { replicas?: number; paused?: boolean }>(
  'scaling',
  ({ setToCreate, scaleRequests, setsToDelete, conditions, totals, generation }, { metadata, spec }) => {
    if (setToCreate || hasAny(scaleRequests, setsToDelete)) return 'scaling';
    if (spec?.paused) return 'paused';
    if (conditions?.some(({ reason }) => reason === 'ProgressDeadlineExceeded')) return 'stalled';
    const counts = [totals?.replicas, totals?.updated, totals?.available];
    const isComplete = counts.every((count) => count === (spec?.replicas ?? 1));
    return isComplete && generation === metadata.generation ? 'available' : 'progressing';
  },
);

function controllerStates(
  isComplete: (counts: NonNullable<ControllerContext['counts']>, spec: ControllerSpec) => boolean,
): Step {
  return workloadStates<ControllerContext, ControllerSpec>(
    'scaling',
    ({ podsToCreate, podsToDelete, generation, counts, refusal }, { metadata, spec }) => {
      if (hasAny(podsToCreate, podsToDelete)) return 'scaling';
      if (generation === metadata.generation && counts && isComplete(counts, spec ?? {})) return 'available';
      return refusal ? 'failing' : 'progressing';
    },
  );
}

export const daemonSetStates = controllerStates(
  ({ desired, available, updated }, { updateStrategy }) =>
    available === desired && (updateStrategy?.type === 'OnDelete' || updated === desired),
);

export const statefulSetStates = controllerStates((counts, { replicas = 1, updateStrategy: update }) => {
  const toUpdate = update?.type === 'OnDelete' ? 0 : replicas - (update?.rollingUpdate?.partition ?? 0);
  return counts.replicas === replicas && counts.available === replicas && counts.updated >= toUpdate;
});

export const jobStates = workloadStates<
  PodWrites & { podsToRelease: Pending; conditions: Conditions },
  { suspend?: boolean }
>('scaling', ({ podsToCreate, podsToDelete, podsToRelease, conditions }, { spec }) => {
  if (hasAny(podsToCreate, podsToDelete, podsToRelease)) return 'scaling';
  const end = conditions?.find(({ type }) => type === 'Complete' || type === 'Failed');
  if (end) return end.type === 'Complete' ? 'complete' : 'failed';
  return spec?.suspend ? 'suspended' : 'running';
});

export const cronJobStates = workloadStates<
  { jobToCreate: unknown; jobsToDelete: Pending; active: readonly unknown[] },
  { suspend?: boolean }
>('syncing', ({ jobToCreate, jobsToDelete, active }, { spec }) => {
  if (jobToCreate !== undefined || hasAny(jobsToDelete)) return 'syncing';
  if (spec?.suspend) return 'suspended';
  return active?.length ? 'active' : 'waiting';
});

export const serviceStates = renameState<
  { balanced: { address?: string } },
  { type?: string; loadBalancerClass?: string },
  { loadBalancer?: { ingress?: readonly unknown[] } }
>('present', ({ balanced }, { spec, status }) => {
  if (spec?.type !== 'LoadBalancer') return 'active';
  const isBuiltIn = (spec.loadBalancerClass ?? 'troupe.dev/pool') === 'troupe.dev/pool';
  const hasAddress = isBuiltIn ? balanced?.address !== undefined : status?.loadBalancer?.ingress?.length;
  return hasAddress ? 'active' : 'pending';
});

export const endpointsStates = renameState<{ selector: unknown }, unknown, unknown>(
  'present',
  ({ selector }, object) => {
    if (!selector) return 'unbound';
    const { subsets } = object as { subsets?: readonly { addresses?: readonly unknown[] }[] };
    return subsets?.some(({ addresses }) => addresses?.length) ? 'ready' : 'unavailable';
  },
);
