// The admission pipeline. It runs in the turn of the actor that is written, so it covers every write, whoever sent it:
//
//   merge and decode → mutating plugins → schema validation → limits → validating plugins → decide → claims → reserve
import { asTroupeError } from '../../../messaging/envelope.ts';
import { deleteOptionsOf, isDryRun } from '../../../messaging/verb-options.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { converted, inVersion } from '../../../schemas/kind.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { ActivationHost, ActiveActor } from '../activation/activation-host.ts';
import { type Decision, type Loaded, verbOf } from '../activation/decide.ts';
import type { Mail } from '../activation/mailbox.ts';
import { withManagedFields } from '../api/ownership/managed-fields.ts';
import { performVerb, type VerbOutcome } from '../api/verbs.ts';
import { objectRevisionOf } from '../store/record.ts';
import { mutateAgain, type PendingRequest, runPhase } from './chain.ts';
import { paced } from './pacing.ts';
import type { CommitListener } from './plugin.ts';

/** Admits a write verb and returns the decision to commit. `step` steps the machine with the admitted object. */
export async function admit(
  { id, definition }: Pick<ActiveActor, 'id' | 'definition'>,
  mail: Mail,
  loaded: Loaded | undefined,
  host: ActivationHost,
  step: (outcome: VerbOutcome) => Decision,
): Promise<Decision> {
  const { bucket, view, world } = host;
  const verb = verbOf(mail.event)!;
  const before = loaded?.record.object;
  const { options = {} } = mail;
  const body: unknown = options.patchType ? mail.event.patch : mail.event.body;
  const dryRun = isDryRun(verb === 'delete' ? deleteOptionsOf(body, options) : options);
  const stored = definition.kind;
  const kind = stored.versions?.find(({ apiVersion }) => apiVersion === options.version) ?? stored;
  const current = loaded && {
    object: kind.convertAll
      ? await converted(loaded.record.object, kind)
      : inVersion(loaded.record.object, kind),
    revision: loaded.revision,
    actor: loaded.record.actor,
  };
  const nowMs = world.clock.now();
  const steps = performVerb(
    { verb, body, options },
    {
      id,
      definition: kind === stored ? definition : { ...definition, kind },
      current,
      now: timestamp(nowMs),
      nowMs,
      uid: loaded ? '' : world.random.uuid(),
    },
  );
  // Users decide what these cost to validate.
  const isPaced =
    kind.jsonSchema !== undefined || /^(apiextensions|admissionregistration)\./.test(kind.apiVersion);
  const advance = <T>(value?: unknown) =>
    isPaced ? paced(world.clock, stored, () => resume<T>(steps, value)) : resume<T>(steps, value);
  const warnings: string[] = [];
  const afterCommit: CommitListener[] = [];
  const request: PendingRequest = {
    id,
    kind,
    storedKind: stored,
    operation: verb === 'delete' ? 'DELETE' : loaded ? 'UPDATE' : 'CREATE',
    subresource: options.subresource as string | undefined,
    object: await advance(),
    oldObject: current?.object,
    revision: current?.revision,
    resourceVersion: loaded && objectRevisionOf(loaded),
    user: mail.user,
    from: mail.from,
    requestId: mail.id,
    body,
    options,
    dryRun,
    warn: (text) => void (warnings.includes(text) || warnings.push(text)),
    afterCommit: (listener) => void afterCommit.push(listener),
  };
  const chain = host.registry.pluginsFor(id.plural, request.operation);
  const decoded = request.object;
  const mutating = runPhase('mutate', chain, request, host);
  if (mutating) await mutating;
  if (request.object !== decoded) await mutateAgain(chain, request, host);
  const { object: valid, event, result, warnings: own } = await advance<VerbOutcome>(request.object);
  warnings.unshift(...own);
  if (verb !== 'delete') request.object = valid;
  definition.checkLimits?.(before, valid, host);
  const validating = runPhase('validate', chain, request, host);
  if (validating) await validating;

  const object = stored.convertAll ? await converted(valid, stored) : inVersion(valid, stored);
  const decide = (outcome: VerbOutcome) => {
    try {
      return dryRun ? orRefuse(() => step(outcome)) : step(outcome);
    } catch (error) {
      // As in Kubernetes, an update that fits only without managedFields is stored without them.
      if (!hasCode(error, 'TOO_LARGE') || options.serverSide) throw error;
      return step({ ...outcome, object: withManagedFields(outcome.object, undefined) });
    }
  };
  let decision = decide({ object, event, result, warnings });
  if (definition.claim && decision.record && !decision.remove) {
    const claimed = await definition.claim({
      id,
      before,
      after: decision.record.object,
      dryRun,
      bucket,
      view,
      world,
    });
    if (claimed)
      decision = decide({
        object: { ...object, spec: { ...object.spec, ...claimed } },
        event,
        result,
        warnings,
      });
  }
  const reserving = event && runPhase('reserve', chain, request, host);
  if (reserving) await reserving;
  if (dryRun) return { ...decision, record: undefined, remove: false, effects: [], fact: undefined };
  return afterCommit.length > 0 ? { ...decision, afterCommit } : decision;
}

function resume<T>(steps: Generator<unknown, unknown, unknown>, value?: unknown): T {
  return orRefuse(() => steps.next(value).value as T);
}

/** An exception fails the request. Only the faults of its machine in a real write count against an actor. */
function orRefuse<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw asTroupeError(error);
  }
}
