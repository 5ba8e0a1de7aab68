// The effects of a trial: reading its pod and the pods' NATS traffic, and stopping a rejected pod.
import { keyOf } from '../../../../messaging/identity.ts';
import { isExempt } from '../../../../schemas/access/nats-grant.ts';
import { findCondition, isConditionTrue } from '../../../../schemas/conditions.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { groupBy } from '../../../../schemas/group-by.ts';
import { type Pod, podKind } from '../../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../../schemas/pod/phase.ts';
import type { PodTraffic } from '../../../../schemas/protocols/nats-traffic.ts';
import type { NodeTraffic } from '../../../../schemas/usage.ts';
import type { Deployment } from '../../../../schemas/workload/deployment.ts';
import { replicaSetKind } from '../../../../schemas/workload/replica-set.ts';
import { isSimulatedNode } from '../../../admission/webhooks/call.ts';
import type { EffectScope } from '../../../machines/index.ts';
import { accountOf, declaresIdentity } from '../../../pod/run-request.ts';
import { controlledEntries } from '../../../resources/index.ts';
import type { TrialRead } from '../events.ts';
import { workOf } from './work.ts';

const NODE_TIMEOUT_MS = 1_500;
/** A sample of the old pods is enough, and bounds the requests and the record. */
const MAX_OLD_PODS = 8;
/** A pod keeps its share of the traffic until it exits, and a bad release may ignore SIGTERM. */
const REJECTED_GRACE_SECONDS = 2;
const MAX_CAUSE_LENGTH = 512;

type Scope = EffectScope<Deployment>;

export interface ReadTrial extends Pick<TrialRead, 'template' | 'startedAt' | 'number'> {
  /** The name of the new ReplicaSet, once it exists. */
  readonly set: string | undefined;
  readonly judgesWork: boolean;
}

/** The pods of the ReplicaSets whose names pass the test, except those that have ended. */
function podsOf({ view, object }: Scope, test: (set: string) => boolean): Pod[] {
  return controlledEntries(view, replicaSetKind, object.metadata)
    .map(({ record }) => record.object.metadata)
    .filter(({ name }) => test(name))
    .flatMap((set) => controlledEntries(view, podKind, set).map(({ record }) => record.object as Pod))
    .filter(({ status }) => !isTerminalPhase(status?.phase))
    .sort((left, right) => (left.metadata.name < right.metadata.name ? -1 : 1));
}

const isStaying = ({ metadata }: Pod) => metadata.deletionTimestamp === undefined;
const isReady = ({ status }: Pod) => isConditionTrue(status?.conditions, 'Ready');

export async function readTrial(
  { set, judgesWork, ...reading }: ReadTrial,
  scope: Scope,
): Promise<TrialRead> {
  const pod = podsOf(scope, (name) => name === set).find(isStaying);
  const event = { type: 'deployment.tried', ...reading, ...(pod && { pod: summaryOf(pod) }) } as const;
  if (!judgesWork || pod?.status?.phase !== 'Running') return event;
  const old = podsOf(scope, (name) => name !== set)
    .filter((one) => isStaying(one) && isReady(one))
    .slice(0, MAX_OLD_PODS);
  const { counted, unread } = await readTraffic([pod, ...old], scope);
  const [missing] = counted.has(pod.metadata.uid!) ? (counted.size > 1 ? [] : old) : [pod];
  if (!missing) return { ...event, work: workOf(counted) };
  const { name, uid } = missing.metadata;
  return { ...event, unread: `the NATS traffic of pod ${name} is unknown: ${unread.get(uid!)}` };
}

function summaryOf(pod: Pod): NonNullable<TrialRead['pod']> {
  const { initContainerStatuses = [], containerStatuses = [], conditions } = pod.status ?? {};
  const all = [...initContainerStatuses, ...containerStatuses];
  const crashed = all.find(
    (one) =>
      one.restartCount ||
      (one.state?.terminated && (one.state.terminated.exitCode || containerStatuses.includes(one))),
  );
  const exit = crashed?.state?.terminated ?? crashed?.lastState?.terminated;
  const why = exit?.exitCode === 0 ? ', but must keep running' : ` (${exit?.reason ?? 'Error'})`;
  const ended = exit ? `exited with ${exit.exitCode}${why}` : 'was restarted';
  const cause =
    all.find(({ state }) => state?.waiting?.message)?.state?.waiting ??
    findCondition(conditions, 'PodScheduled', 'False') ??
    findCondition(conditions, 'Ready', 'False');
  return {
    name: pod.metadata.name,
    uid: pod.metadata.uid!,
    isReady: isReady(pod),
    ...(crashed && { crash: `container ${crashed.name} ${ended}` }),
    ...(cause?.message && { waiting: `${cause.reason}: ${cause.message}`.slice(0, MAX_CAUSE_LENGTH) }),
  };
}

/** By the UID of each pod: its counts, or why it has none. */
async function readTraffic(pods: readonly Pod[], scope: Scope) {
  const counted = new Map<string, PodTraffic | undefined>();
  const unread = new Map<string, string>();
  const byNode = groupBy(pods, ({ spec }) => spec!.nodeName!);
  const ask = async ([node, own]: [string, Pod[]]) => {
    const body = { traffic: own.map(({ metadata }) => metadata.uid) };
    const options = { withinMs: NODE_TIMEOUT_MS, callerRetries: true };
    const reply = await scope.askNode(node, 'usage', body, options).catch(() => undefined);
    const entry = scope.view.get(keyOf({ plural: 'nodes', namespace: '', name: node }));
    for (const pod of own) {
      const uid = pod.metadata.uid!;
      const account = accountOf(pod, scope.view);
      const nats = (reply as NodeTraffic | undefined)?.pods?.find((one) => one.uid === uid)?.nats;
      if (!reply) unread.set(uid, `node ${node} did not report it`);
      else if (nats) counted.set(uid, nats);
      else if (!declaresIdentity(account)) unread.set(uid, 'its ServiceAccount declares no NATS identity');
      else if (isExempt(account?.metadata.annotations)) unread.set(uid, 'it is exempt from isolation');
      else if (entry && isSimulatedNode(entry)) counted.set(uid, undefined);
      else unread.set(uid, `the proxy of node ${node} does not count it`);
    }
  };
  await Promise.all([...byNode].map(ask));
  return { counted, unread };
}

/** Shortens the grace period of the pods that a rejected ReplicaSet has deleted. */
export async function stopRejected({ set }: { readonly set: string }, scope: Scope): Promise<undefined> {
  for (const { metadata } of podsOf(scope, (name) => name === set)) {
    if ((metadata.deletionGracePeriodSeconds ?? 0) <= REJECTED_GRACE_SECONDS) continue;
    const id = { plural: 'pods', namespace: scope.self.namespace, name: metadata.name };
    const body = { gracePeriodSeconds: REJECTED_GRACE_SECONDS, preconditions: { uid: metadata.uid } };
    await scope.ask(id, { type: 'object.delete', body }).catch((error: unknown) => {
      // The Deployment asks again for as long as the pod is terminating.
      if (!(error instanceof TroupeError)) throw error;
    });
  }
  return undefined;
}
