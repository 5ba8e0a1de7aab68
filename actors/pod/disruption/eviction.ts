// The `evict` verb of pods. The pod's disruption budget first commits a grant or refuses, and then the pod receives the
// eviction. It is idempotent: a pod consumes the budget only once.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { wasApplied } from '../../../messaging/outcome.ts';
import { checkedOptions, deleteOptionsOf, type Options } from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { matches } from '../../../schemas/selector.ts';
import { stateOf } from '../../machines/index.ts';
import { finalizeRefusal, type KindVerb, type VerbHost } from '../../resources/index.ts';
import { decodeRecord, objectRevisionOf } from '../../runtime/index.ts';
import { type BudgetContext, decideEviction } from './budget.ts';
import type { DisruptionReply } from './events.ts';
import { budgetSelector, isPodReady } from './observe.ts';

interface DeleteOptions {
  readonly gracePeriodSeconds?: number;
  readonly preconditions?: { readonly uid?: string; readonly resourceVersion?: string };
  readonly dryRun: boolean;
}

const VIOLATES = "Cannot evict pod as it would violate the pod's disruption budget.";
const BUDGETS = 'poddisruptionbudgets';

/** The body is an optional `policy/v1` Eviction. Errors: `TOO_MANY_REQUESTS` when the budget refuses. */
export const evictPod: KindVerb = async (id, given, host, request) => {
  await evict(id, given, host, request)
    .catch((error: unknown) => finalizeRefusal(host.router, id, 'pod.evict', request, error))
    .catch((error: unknown) => {
      if (!wasApplied(error)) throw error;
    });
  return { apiVersion: 'v1', kind: 'Status', metadata: {}, status: 'Success', code: 201 };
};

const evict: KindVerb = async (id, given, host, { options: header, ...sender }) => {
  const options = parseEvictionOptions(id, given, header);
  const { pod, revision } = await loadPod(id, host);
  checkPreconditions(options, id, pod, revision);
  if (isBudgeted(pod)) await requestDisruption(id, pod, host, options.dryRun);
  if (options.dryRun) return;
  const { gracePeriodSeconds: graceSeconds } = options;
  if (!hasController(host, id.plural)) {
    const body = { gracePeriodSeconds: graceSeconds, preconditions: { uid: pod.metadata.uid } };
    return void (await host.router.ask(id, { type: 'object.delete', body }, { ...sender, from: 'api' }));
  }
  const event = {
    type: 'pod.evict',
    uid: pod.metadata.uid,
    reason: 'EvictionByEvictionAPI',
    message: 'Eviction API: evicting',
    ...(graceSeconds === undefined ? {} : { graceSeconds }),
  };
  await host.router.ask(id, event, { ...sender, from: 'api' });
};

/** False for a kind whose objects are only stored, because a test has disabled its controller. */
function hasController({ registry }: VerbHost, plural: string): boolean {
  return registry.get(plural)?.observe !== undefined;
}

function parseEvictionOptions(
  { name, namespace }: ActorId,
  given: unknown,
  header: Options | undefined,
): DeleteOptions {
  const body = (given ?? {}) as {
    kind?: string;
    metadata?: KubeObject['metadata'];
    deleteOptions?: DeleteOptions;
  };
  if (typeof body !== 'object' || (body.kind !== undefined && body.kind !== 'Eviction')) {
    throw new TroupeError('BAD_REQUEST', 'the body of the request must be an Eviction of policy/v1');
  }
  const { metadata } = body;
  const isMismatch = (actual: string | undefined, expected: string) =>
    actual !== undefined && actual !== expected;
  if (isMismatch(metadata?.name, name) || isMismatch(metadata?.namespace, namespace)) {
    throw new TroupeError('BAD_REQUEST', 'name in URL does not match name in Eviction object');
  }
  checkedOptions('Eviction', body, ['apiVersion', 'kind', 'metadata', 'deleteOptions']);
  const options = deleteOptionsOf(body.deleteOptions, header);
  if ((options.propagationPolicy ?? 'Background') !== 'Background') {
    throw new TroupeError('BAD_REQUEST', 'an eviction supports only the propagationPolicy "Background"');
  }
  const grace = (options as DeleteOptions).gracePeriodSeconds;
  if (grace !== undefined && !(Number.isSafeInteger(grace) && grace >= 0)) {
    const path = 'deleteOptions.gracePeriodSeconds';
    throw new TroupeError(
      'INVALID',
      `${path}: Invalid value: ${JSON.stringify(grace)}: must be greater than or equal to 0`,
    );
  }
  return options;
}

async function loadPod(id: ActorId, host: VerbHost): Promise<{ pod: KubeObject; revision: number }> {
  const entry = await host.bucket.get(keyOf(id));
  if (entry?.operation !== 'put') throw notFound(id);
  const record = decodeRecord(entry.value, entry.key);
  return { pod: record.object, revision: objectRevisionOf({ record, revision: entry.revision }) };
}

function checkPreconditions(
  { preconditions = {} }: DeleteOptions,
  { name, plural }: ActorId,
  { metadata }: KubeObject,
  revision: number,
): void {
  const { uid, resourceVersion } = preconditions;
  const isMismatch = uid !== undefined && uid !== metadata.uid;
  if (!isMismatch && (resourceVersion === undefined || resourceVersion === String(revision))) return;
  const what = isMismatch
    ? `UID in precondition: ${uid}, UID in object meta: ${metadata.uid}`
    : `ResourceVersion in precondition: ${resourceVersion}, ResourceVersion in object meta: ${revision}`;
  throw new TroupeError('CONFLICT', `Operation cannot be fulfilled on ${plural} "${name}": ${what}`);
}

/** Budgets do not protect pods that are pending, finished or terminating. */
function isBudgeted({ metadata, status }: Pick<Pod, 'metadata' | 'status'>): boolean {
  const { phase = 'Pending' } = status ?? {};
  return metadata.deletionTimestamp === undefined && phase !== 'Pending' && !isTerminalPhase(phase);
}

async function requestDisruption(
  id: ActorId,
  pod: KubeObject,
  host: VerbHost,
  isDryRun: boolean,
): Promise<void> {
  const budget = await budgetOf(id, pod, host);
  if (!budget) return;
  const { name, namespace } = budget.metadata;
  const candidate = { pod: id.name, uid: pod.metadata.uid!, ready: isPodReady(pod) };
  const budgetId = { plural: BUDGETS, namespace: namespace!, name };
  const claim = async () =>
    (await host.router.ask(budgetId, { type: 'budget.claim', ...candidate }, { from: 'host' }))
      .value as DisruptionReply;
  const answer = !hasController(host, BUDGETS)
    ? await decideByStatus(budgetId, budget, host, isDryRun)
    : await (isDryRun ? decideDryRun(budgetId, candidate, host) : claim());
  if (answer.granted) return;
  if (answer.forbidden) throw new TroupeError('FORBIDDEN', answer.cause ?? VIOLATES);
  const causes = [{ reason: 'DisruptionBudget', message: answer.cause ?? '', field: '' }];
  const { retryAfterSeconds } = answer;
  const details = { causes, ...(retryAfterSeconds === undefined ? {} : { retryAfterSeconds }) };
  throw new TroupeError('TOO_MANY_REQUESTS', VIOLATES, { details });
}

/** As in kube-apiserver, a budget without a controller allows what its written status says. */
async function decideByStatus(
  id: ActorId,
  { metadata, status }: KubeObject,
  { router }: VerbHost,
  isDryRun: boolean,
): Promise<DisruptionReply> {
  const { observedGeneration = 0, disruptionsAllowed = 0 } = (status ?? {}) as Record<string, number>;
  if (observedGeneration < metadata.generation!)
    return {
      granted: false,
      cause: `The disruption budget ${id.name} is still being processed by the server.`,
    };
  if (disruptionsAllowed <= 0)
    return { granted: false, cause: `The disruption budget ${id.name} allows no disruption` };
  const body = { status: { disruptionsAllowed: disruptionsAllowed - 1 } };
  if (!isDryRun)
    await router.ask(
      id,
      { type: 'object.patch', body },
      { from: 'host', options: { subresource: 'status' } },
    );
  return { granted: true };
}

async function decideDryRun(
  id: ActorId,
  candidate: Parameters<typeof decideEviction>[0],
  { bucket }: VerbHost,
): Promise<DisruptionReply> {
  const entry = await bucket.get(keyOf(id));
  if (entry?.operation !== 'put') return { granted: true };
  const { context } = stateOf(decodeRecord(entry.value, entry.key));
  return decideEviction(candidate, context as BudgetContext);
}

/** Returns the one budget that selects the pod, after the view has caught up with the store. */
async function budgetOf(
  { namespace }: ActorId,
  { metadata }: KubeObject,
  { view, bucket }: VerbHost,
): Promise<KubeObject | undefined> {
  await view.reach(await bucket.lastRevision());
  const found: KubeObject[] = [];
  for (const seen of view.all(BUDGETS)) {
    const { object } = seen.record;
    if (object.metadata.namespace === namespace && matches(budgetSelector(object), metadata.labels))
      found.push(object);
  }
  if (found.length > 1) {
    const why = 'which the eviction subresource does not support.';
    throw new TroupeError('INTERNAL', `This pod has more than one PodDisruptionBudget, ${why}`);
  }
  return found[0];
}
