// The admission pipeline. It runs in the turn of the actor that is written, so it covers every write, whoever sent it:
//
//   merge and decode → mutating plugins → schema validation → limits → validating plugins → decide → claims → reserve
import { asTroupeError } from '../../../messaging/envelope.ts';
import { deleteOptionsOf, isDryRun } from '../../../messaging/verb-options.ts';
import { inVersion } from '../../../schemas/kind.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { ActivationHost, ActiveActor } from '../activation/activation-host.ts';
import { type Decision, type Loaded, verbOf } from '../activation/decide.ts';
import type { Mail } from '../activation/mailbox.ts';
import { performVerb, type VerbOutcome } from '../api/verbs.ts';
import { type PendingRequest, runPhase } from './chain.ts';
import type { CommitListener } from './plugin.ts';

/** Admits a write verb and returns the decision to commit. `decide` steps the machine with the admitted object. */
export async function admit(
  { id, definition }: ActiveActor,
  mail: Mail,
  loaded: Loaded | undefined,
  host: ActivationHost,
  decide: (outcome: VerbOutcome, dryRun: boolean) => Decision,
): Promise<Decision> {
  const { bucket, view, world } = host;
  const verb = verbOf(mail.event)!;
  const before = loaded?.record.object;
  if (verb === 'create' && loaded?.record.actor.createdBy === mail.id) {
    return { record: undefined, remove: false, effects: [], object: before, value: undefined };
  }
  const {
    options = {},
    event: { body },
  } = mail;
  const dryRun = isDryRun(verb === 'delete' ? deleteOptionsOf(body, options) : options);
  const stored = definition.kind;
  const kind = stored.versions?.find(({ apiVersion }) => apiVersion === options.version) ?? stored;
  const current = loaded && { object: inVersion(loaded.record.object, kind), revision: loaded.revision };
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
  const warnings: string[] = [];
  const afterCommit: CommitListener[] = [];
  const request: PendingRequest = {
    id,
    kind,
    operation: verb === 'delete' ? 'DELETE' : loaded ? 'UPDATE' : 'CREATE',
    subresource: options.subresource as string | undefined,
    object: resume(steps),
    oldObject: current?.object,
    revision: current?.revision,
    user: mail.user,
    from: mail.from,
    requestId: mail.id,
    body,
    options,
    dryRun,
    warn: (text) => void warnings.push(text),
    afterCommit: (listener) => void afterCommit.push(listener),
  };
  const chain = host.registry.pluginsFor(id.plural, request.operation);
  const mutating = runPhase('mutate', chain, request, host);
  if (mutating) await mutating;
  const { object: valid, event, result, warnings: own } = resume<VerbOutcome>(steps, request.object);
  warnings.unshift(...own);
  if (verb !== 'delete') request.object = valid;
  definition.checkLimits?.(before, valid, host);
  const validating = runPhase('validate', chain, request, host);
  if (validating) await validating;

  const object = inVersion(valid, stored);
  let decision = decide({ object, event, result, warnings }, dryRun);
  if (definition.claim && decision.record && !decision.remove) {
    const claimed = await definition.claim({
      id,
      before,
      after: decision.record.object,
      bucket,
      view,
      world,
    });
    if (claimed)
      decision = decide(
        { object: { ...object, spec: { ...object.spec, ...claimed } }, event, result, warnings },
        dryRun,
      );
  }
  const reserving = event && runPhase('reserve', chain, request, host);
  if (reserving) await reserving;
  return afterCommit.length > 0 ? { ...decision, afterCommit } : decision;
}

/** An exception fails the request. Only the faults of its machine count against an actor. */
function resume<T>(steps: Generator<unknown, unknown, any>, value?: unknown): T {
  try {
    return steps.next(value).value as T;
  } catch (error) {
    throw asTroupeError(error);
  }
}
