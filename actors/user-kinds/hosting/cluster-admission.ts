// Admission for the writes of a service's kinds. Namespaces, RBAC, webhooks, policies and quotas depend on objects
// that a service does not follow, so its actors ask a host to run those plugins.
import { keyOf } from '../../../messaging/identity.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { inVersion } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { checkNamespace } from '../../access/service-grant.ts';
import {
  type Admission,
  type AdmissionPlugin,
  type AdmissionRequest,
  checkCreation,
  checkDepth,
  type Host,
  type PendingRequest,
  runPhase,
  WEBHOOK_ORDER,
} from '../../resources/index.ts';
import { type CommitListener, decodeRecord } from '../../runtime/index.ts';
import { type Caller, hostedDefinition } from './caller.ts';
import type { ClusterLink } from './cluster-link.ts';
import type { Part } from './protocol.ts';

/** `start` runs the mutating plugins that come before webhooks, and reports which other phases have work. */
type Phase = 'start' | (typeof PHASES)[number];

type Review = Omit<
  AdmissionRequest,
  'kind' | 'storedKind' | 'oldObject' | 'context' | 'warn' | 'afterCommit'
> & {
  readonly phase: Phase;
  readonly apiVersion: string;
};

interface Verdict {
  /** Set if a plugin changed the object. */
  readonly object?: KubeObject;
  readonly warnings: readonly string[];
  readonly phases: readonly Phase[];
}

const PHASES = ['mutate', 'validate', 'reserve'] as const;
/** Longer than the maximum timeout of a webhook. */
const PHASE_MS = 35_000;
/** How long a host waits to see the commit of an admitted write. After that, its quota reservation expires. */
const COMMIT_MS = 10_000;

/** The plugin of a service, which stands for all the plugins of the cluster's hosts. */
export function clusterAdmission(link: ClusterLink): AdmissionPlugin {
  const phasesOf = new WeakMap<AdmissionRequest, readonly Phase[]>();
  const run = async (phase: Phase, request: AdmissionRequest, object: KubeObject = request.object) => {
    const { kind, storedKind: _stored, oldObject: _old, context: _context, body, ...rest } = request;
    const deletion = request.operation === 'DELETE' ? body : undefined;
    const head: Review = { ...rest, object, body: deletion, phase, apiVersion: kind.apiVersion };
    const sent = phase === 'start' ? link.read('admit', head) : link.call('admit', [{ head }], PHASE_MS);
    const verdict = (await sent.catch(throwNotAdmitted))[0]!.head as Verdict;
    for (const warning of verdict.warnings) request.warn(warning);
    return verdict;
  };
  const runIfNeeded = (phase: Phase) => async (request: AdmissionRequest) => {
    if (phasesOf.get(request)?.includes(phase) !== false) await run(phase, request);
  };
  return {
    name: 'ClusterAdmission',
    kinds: '*',
    operations: ['CREATE', 'UPDATE', 'DELETE'],
    order: WEBHOOK_ORDER,
    async mutate(request) {
      const { object, phases } = await run('start', request);
      phasesOf.set(request, phases);
      return phases.includes('mutate') ? ((await run('mutate', request, object)).object ?? object) : object;
    },
    validate: runIfNeeded('validate'),
    reserve: runIfNeeded('reserve'),
  };
}

/** The write has not been decided yet, so a timeout leaves no doubt about its outcome. */
function throwNotAdmitted(cause: unknown): never {
  if (!hasCode(cause, 'TIMEOUT')) throw cause;
  throw new TroupeError('UNAVAILABLE', `no host has admitted the write: ${cause.message}`, { cause });
}

/** Runs one phase on a host. Errors: the denial of a plugin. */
export async function admitForService(host: Host, caller: Caller | undefined, { head }: Part): Promise<Part> {
  const { phase, apiVersion, ...review } = head as Review;
  const { id, operation, revision } = review;
  const definition = await hostedDefinition(host, caller, id.plural);
  const storedKind = definition.kind;
  if (caller) checkNamespace(caller.grant, id.plural, id.namespace);
  if (!['CREATE', 'UPDATE', 'DELETE'].includes(operation) || !['start', ...PHASES].includes(phase))
    throw new TroupeError('BAD_REQUEST', 'unknown admission operation or phase');
  checkDepth(review.object);
  if (phase === 'start' && operation === 'CREATE') await checkCreation(host, definition, id);
  const kind = storedKind.versions?.find((one) => one.apiVersion === apiVersion) ?? storedKind;
  const all = host.registry.pluginsFor(id.plural, operation).filter((one) => one.isActive?.(host) !== false);
  const isEarly = ({ order = 0 }: Admission) => order < WEBHOOK_ORDER;
  const chainOf = (one: Phase) =>
    all.filter((plugin) =>
      one === 'start' || one === 'mutate'
        ? plugin.mutate && isEarly(plugin) === (one === 'start')
        : plugin[one],
    );
  const warnings: string[] = [];
  const chain = chainOf(phase);
  const oldObject = revision && chain.length > 0 ? await objectAt(host, keyOf(id), revision) : undefined;
  const request: PendingRequest = {
    ...review,
    kind,
    storedKind,
    oldObject: oldObject && inVersion(oldObject, kind),
    warn: (text) => void warnings.push(text),
    afterCommit: (listener) => onNextWrite(host, keyOf(id), revision ?? 0, listener),
  };
  await runPhase(phase === 'start' ? 'mutate' : phase, chain, request, host);
  const object = request.object === review.object ? undefined : request.object;
  const phases = PHASES.filter((one) => chainOf(one).length > 0);
  return { head: { object, warnings, phases } satisfies Verdict };
}

async function objectAt({ view, bucket }: Host, key: string, revision: number): Promise<KubeObject> {
  const known = view.get(key);
  if (known?.revision === revision) return known.record.object;
  const entry = await bucket.getRevision(key, revision);
  if (entry?.operation === 'put') return decodeRecord(entry.value, key).object;
  throw new TroupeError('UNAVAILABLE', `"${key}" has changed since revision ${revision}: retry the request`);
}

/** Once the key has a newer revision, the admitted write is either stored or can no longer be stored. */
function onNextWrite({ view, world }: Host, key: string, after: number, listener: CommitListener): void {
  const finish = (result: number | 'unsure') => {
    timer.cancel();
    unsubscribe();
    listener(result);
  };
  const timer = world.clock.after(COMMIT_MS, () => finish('unsure'));
  const unsubscribe = view.onChange(
    (change) => change.key === key && change.revision > after && finish(change.revision),
    [key.slice(0, key.indexOf('.'))],
  );
}
