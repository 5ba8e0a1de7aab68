// The admission pipeline. It runs in the target actor's turn, so it covers the writes of every sender:
//
//   merge and decode → mutating plugins → schema validation → validating plugins → decide → reserve
import { asTroupeError } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { deleteOptionsOf, isDryRun } from '../../../messaging/verb-options.ts';
import { Deferral } from '../../../schemas/custom/costly.ts';
import { deadLetterKind } from '../../../schemas/dead-letter.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { asServed, converted, inVersion, type Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { timestamp } from '../../../schemas/time.ts';
import { tenantOf } from '../../flow-control/flow-control.ts';
import { type ObjectWrite, uidFrom } from '../../machines/index.ts';
import {
  type ActorMessage,
  type CommitListener,
  type Decision,
  type LoadedRecord,
  objectRevisionOf,
  verbOf,
} from '../../runtime/index.ts';
import type { ActorDefinition } from '../definition/definition.ts';
import { withManagedFields } from '../verbs/ownership/managed-fields.ts';
import { resultHeaders } from '../verbs/result-headers.ts';
import type { VerbRules } from '../verbs/verb-context.ts';
import { performVerb, type VerbOutcome } from '../verbs/verbs.ts';
import { type PendingRequest, type PipelineHost, runMutation, runPhase } from './chain.ts';
import { paced } from './pacing.ts';

export interface AdmittedActor {
  readonly id: ActorId;
  readonly definition: ActorDefinition;
  readonly verbRules: VerbRules;
}

/** A plugin can warn about each item of a list. */
const MAX_WARNINGS = 100;

type Step = (write: ObjectWrite) => Decision;

/** Admits a write verb and returns the decision to commit. `step` steps the machine with the admitted object. */
export async function admit(
  actor: AdmittedActor,
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  host: PipelineHost,
  step: Step,
): Promise<Decision> {
  const { id, definition } = actor;
  const { verb, body, options, dryRun, kind } = writeOf(message, definition.kind);
  const before = loaded?.record.object;
  const stored = definition.kind;
  const oldObject = before && asServed(kind.convertAll ? await converted(before, kind) : before, kind);
  const current = loaded && { object: oldObject!, revision: loaded.revision, actor: loaded.record.actor };
  const advance = startVerb(actor, { verb, body, options }, kind, current, host, message);
  const warnings: string[] = [];
  const afterCommit: CommitListener[] = [];
  const request: PendingRequest = {
    id,
    kind,
    storedKind: stored,
    operation: verb === 'delete' ? 'DELETE' : loaded && verb !== 'create' ? 'UPDATE' : 'CREATE',
    subresource: options.subresource as string | undefined,
    object: await advance(),
    oldObject: verb === 'create' ? undefined : oldObject,
    context: loaded?.record.actor.context,
    revision: loaded?.revision,
    resourceVersion: loaded && objectRevisionOf(loaded),
    user: message.user,
    from: message.from,
    requestId: message.id,
    body,
    options,
    dryRun,
    warn: (text) => void (warnings.length >= MAX_WARNINGS || warnings.includes(text) || warnings.push(text)),
    afterCommit: (listener) => void afterCommit.push(listener),
  };
  const chain = isOwnDeadLetter(request) ? [] : host.registry.pluginsFor(id.plural, request.operation);
  await runMutation(chain, request, host);
  const { object: valid, event, result, warnings: own } = await advance<VerbOutcome>(request.object);
  warnings.unshift(...own);
  if (verb !== 'delete') request.object = valid;
  const validating = runPhase('validate', chain, request, host);
  if (validating) await validating;

  const object = stored.convertAll ? await converted(valid, stored) : inVersion(valid, stored);
  const isRewritten = !event && verb !== 'delete' && isOutdated(before!, kind, stored);
  const outcome = { object, event: isRewritten ? 'object.changed' : event, result, warnings } as const;
  let decision = decide(step, outcome, request);
  const admitted = request.object;
  const reserving = event && !decision.remove && runPhase('reserve', chain, request, host);
  if (reserving) await reserving;
  if (request.object !== admitted)
    decision = decide(step, { ...outcome, object: await converted(request.object, stored) }, request);
  if (dryRun) return { ...decision, record: undefined, remove: false, effects: [], fact: undefined };
  return afterCommit.length > 0 ? { ...decision, afterCommit } : decision;
}

/**
 * True if a host or an actor writes a dead letter for no user. It can be the only copy of a message, so no plugin may
 * refuse or change it. One with an owner is the child of a user's kind.
 */
function isOwnDeadLetter({ id, user, from, object }: PendingRequest): boolean {
  if (id.plural !== deadLetterKind.plural || user || object.metadata.ownerReferences?.length) return false;
  return from !== undefined && from !== 'api' && !from.startsWith('node/');
}

/**
 * True if a custom resource is stored in a former storage version, or does not match the current schema. A write that
 * changes nothing then stores it again, which is how storage migration works in Kubernetes.
 */
function isOutdated(before: KubeObject, requested: Kind, { apiVersion, onRead }: Kind): boolean {
  if (!onRead) return false;
  return (
    before.apiVersion !== apiVersion || (requested.apiVersion === apiVersion && onRead(before) !== before)
  );
}

/** Returns the write that `message` requests. `kind` is the version of the stored kind that the client uses. */
function writeOf(message: ActorMessage, stored: Kind) {
  const verb = verbOf(message.event)!;
  const { options = {} } = message;
  const body: unknown = options.patchType ? message.event.patch : message.event.body;
  const dryRun = isDryRun(verb === 'delete' ? deleteOptionsOf(body, options) : options);
  const kind = stored.versions?.find(({ apiVersion }) => apiVersion === options.version) ?? stored;
  return { verb, body, options, dryRun, kind };
}

/** Returns a function that runs the next stage of the verb: first merge and decode, then schema validation. */
function startVerb(
  { id, definition, verbRules }: AdmittedActor,
  write: Parameters<typeof performVerb>[0],
  kind: Kind,
  current: Parameters<typeof performVerb>[1]['current'],
  { world, cluster }: PipelineHost,
  message: ActorMessage,
) {
  const stored = definition.kind;
  const nowMs = world.clock.now();
  const context = {
    id,
    definition: kind === stored ? definition : { ...definition, kind },
    rules: verbRules,
    current,
    now: timestamp(nowMs),
    nowMs,
    uid: current ? '' : (uidFrom(message, cluster, keyOf(id)) ?? world.random.uuid()),
  };
  let steps = performVerb(write, context);
  // Users write the schemas and rules of these kinds, so validating them can be expensive.
  const isPaced =
    kind.jsonSchema !== undefined || /^(apiextensions|admissionregistration)\./.test(kind.apiVersion);
  return <T>(value?: unknown) => {
    if (!isPaced) return resume<T>(steps, value);
    let attempts = 0;
    const validate = () => {
      // A task that was deferred to the worker thread has ended the generator.
      if (attempts++ > 0) {
        steps = performVerb(write, context);
        resume(steps);
      }
      return resume<T>(steps, value);
    };
    return paced(world, stored, validate, message.user && tenantOf(message.user));
  };
}

function decide(step: Step, outcome: VerbOutcome, { dryRun, options }: PendingRequest): Decision {
  const write = { object: outcome.object, event: outcome.event, headers: resultHeaders(outcome) };
  try {
    return dryRun ? withRequestErrors(() => step(write)) : step(write);
  } catch (error) {
    // As in Kubernetes, an update that fits only without managedFields is stored without them.
    if (!hasCode(error, 'TOO_LARGE') || options.serverSide) throw error;
    return step({ ...write, object: withManagedFields(outcome.object, undefined) });
  }
}

function resume<T>(steps: Generator<unknown, unknown, unknown>, value?: unknown): T {
  return withRequestErrors(() => steps.next(value).value as T);
}

/** Turns an exception into a failed request. Only a machine fault in a real write counts towards quarantine. */
function withRequestErrors<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw error instanceof Deferral ? error : asTroupeError(error);
  }
}
