// Makes a machine's behavior that of a Kubernetes object. It adds the write verbs with their admission, creation by a
// first message, the status that clients write, size limits, reconciles, resource versions and Events.
//
// A built-in kind is `asResource(definition, controller(…))`, and a user's is `asResource(definition,
// durableMachine(…))`.

import { payloadAdvice } from '../../messaging/checks.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';
import {
  CHILD_QUARANTINED,
  EDITED,
  type Effect,
  isUserEvent,
  type MachineBehavior,
  type MachineDecider,
  type MachineHost,
  RECONCILE,
} from '../machines/index.ts';
import {
  type ActorHandle,
  type ActorMessage,
  type ActorRecord,
  type Behavior,
  CREATE,
  DELETE,
  type Decider,
  type Decision,
  type LoadedRecord,
  type Quarantine,
  type RunningWork,
  verbOf,
} from '../runtime/index.ts';
import { decideFirstMessage } from './admission/first-message.ts';
import { admitOnce } from './admission/slow-results.ts';
import { type ActorDefinition, admissionOf } from './definition/definition.ts';
import type { SharedRule } from './definition/observation.ts';
import { presentRecord, withResourceVersion } from './definition/stored-objects.ts';
import { ActorControl, CONTROL_EVENTS } from './operations/actor-control.ts';
import { Reconciler } from './reconcile/reconciler.ts';
import type { ResourceHost } from './registry/registry.ts';
import { decideCorrection, withClientStatus } from './verbs/client-status.ts';
import { resultHeaders } from './verbs/result-headers.ts';
import { checkKindSize, MAX_OBJECT_BYTES } from './verbs/sizes.ts';
import type { VerbOutcome } from './verbs/verbs.ts';

/** Room in a NATS message for the actor's state and for headers. */
const RESERVE_BYTES = 8 * 1024;

export type AsResourceHost = ResourceHost & MachineHost & { readonly sharedRule: SharedRule | undefined };

export function asResource(
  definition: ActorDefinition,
  inner: MachineBehavior,
  host: AsResourceHost,
): Behavior {
  const { kind, isHosted } = definition;
  const { dueBefore, effectsToResume } = inner;
  // A kind that allocates addresses reads first, since a needless allocation would have to be freed.
  const allocates = admissionOf(definition).some(({ kinds, reserve }) => reserve && !kinds);
  return {
    ...inner,
    shardGroup: isHosted ? kind.plural : undefined,
    keyRetention: definition.keyRetention,
    isConfidential: kind.confidential !== undefined,
    attach: (actor) => new ResourceActor(definition, inner.attach(actor), host, actor),
    repeatReply: (request, { record, revision }) =>
      inner.repeatReply(request, record) ?? presentRecord(record, revision),
    present: withResourceVersion,
    mayPresumeAbsent: ({ event, options }) => event.type === CREATE && !options?.dryRun && !allocates,
    markQuarantined,
    // A paused actor is not upgraded, and starts no effects.
    dueBefore:
      dueBefore &&
      ((message, actor, clock) =>
        actor.current?.record.actor.isPaused ? [] : dueBefore(message, actor, clock)),
    effectsToResume: effectsToResume && ((record) => (record.actor.isPaused ? [] : effectsToResume(record))),
  };
}

class ResourceActor implements Decider {
  readonly id: ActorId;
  readonly definition: ActorDefinition;
  private readonly inner: MachineDecider;
  private readonly host: AsResourceHost;
  private readonly actor: ActorHandle;
  private reconciler: Reconciler | undefined;
  private control: ActorControl | undefined;

  constructor(definition: ActorDefinition, inner: MachineDecider, host: AsResourceHost, actor: ActorHandle) {
    this.id = actor.id;
    this.definition = definition;
    this.inner = inner;
    this.host = host;
    this.actor = actor;
  }

  get work(): RunningWork | undefined {
    const state = this.actor.current?.record.actor;
    if (state?.isPaused || state?.deadlines[EDITED] !== undefined) this.openControl();
    return this.control ?? this.inner.work;
  }

  private openControl(): void {
    const { work } = this.inner;
    this.control ??= work && new ActorControl(this.definition, this.host, this.actor, work);
  }

  prepare(message: ActorMessage): ActorMessage {
    if (CONTROL_EVENTS.has(message.event.type)) this.openControl();
    if (message.event.type !== RECONCILE || this.actor.current?.record.actor.isPaused)
      return this.control?.prepare(message) ?? message;
    this.reconciler ??= new Reconciler(this, this.host);
    return this.reconciler.observe(message, this.actor.current, this.host.world.clock.now());
  }

  /** Asynchronous if the message needs admission. Errors: `TOO_LARGE`, and those of admission and of the step. */
  decide(message: ActorMessage): Decision | Promise<Decision> {
    const { actor, inner, host } = this;
    const { current } = actor;
    const controlled = this.control?.decide(message);
    if (controlled) return controlled;
    const complete = (decision: Decision) => inner.complete?.(decision, message) ?? decision;
    if (verbOf(message.event)) {
      inner.checkRelease?.(message);
      return admitOnce(this, message, current, host, (outcome) =>
        complete(this.step(message, actor.current, outcome)),
      );
    }
    const enriching = inner.enrich?.(message);
    if (enriching) return enriching.then((enriched) => complete(this.step(enriched, current)));
    if (!current && this.definition.initialSpec && isUserEvent(message))
      return decideFirstMessage(this, message, host, (...args) => this.step(...args), complete).catch(
        (error) => {
          inner.checkRelease?.(message, error);
          throw error;
        },
      );
    return complete(this.step(message, current));
  }

  /** `outcome` is the result of admission, for a write verb. */
  private step(message: ActorMessage, loaded: LoadedRecord | undefined, outcome?: VerbOutcome): Decision {
    const { actor, definition } = this;
    const { bus, clock } = this.host.world;
    const nowMs = clock.now();
    const before = loaded?.record;
    const write = outcome && {
      object: outcome.object,
      event: outcome.event,
      headers: resultHeaders(outcome),
    };
    const stepped = () => this.inner.step(message, loaded, nowMs, write);
    const hasClientStatus = outcome ?? before?.actor.clientStatus ?? before?.actor.correctedStatus;
    const decision = hasClientStatus
      ? (decideCorrection(message, before) ??
        withClientStatus(stepped(), before, outcome, { definition, nowMs }))
      : stepped();
    if (decision.object && message.event.type !== DELETE)
      checkObjectSize(
        definition.kind,
        actor.id,
        actor.current?.record.object,
        actor.bytesOf(decision.object),
        bus.maxPayloadBytes,
      );
    const record = decision.record && actor.versioned(decision.record);
    return record === decision.record ? decision : Object.assign({}, decision, { record });
  }

  perform(effect: Effect, stored: LoadedRecord, isCommitted: boolean): void {
    const running = this.inner.perform(effect, stored);
    this.reconciler?.track(effect, running, isCommitted);
  }

  fail(message: ActorMessage, error: TroupeError): void {
    if (this.inner.fail) this.inner.fail(message, error);
    else message.answer({ ok: false, error });
  }

  onStepFailed({ object }: ActorRecord, text: string, quarantine?: Quarantine): void {
    const reason = quarantine ? 'Quarantined' : 'StepFailed';
    const message = quarantine ? `quarantined after repeated failures on ${text}` : text;
    this.host.recordEvent(object, { type: 'Warning', reason, message });
    if (quarantine) this.notifyOwners(object, quarantine);
  }

  private notifyOwners(object: KubeObject, { message }: Quarantine): void {
    const { host } = this;
    const { key } = this.actor;
    const { namespace = '', ownerReferences = [] } = object.metadata;
    for (const owner of ownerReferences) {
      const { plural, namespaced } = host.registry.ofType(owner)?.kind ?? {};
      if (!plural) continue;
      const to = { plural, namespace: namespaced ? namespace : '', name: owner.name };
      host.router
        .ask(to, { type: CHILD_QUARANTINED, child: key, message }, { from: key })
        .catch((fault) =>
          host.world.trace.log('warn', 'failed to notify the owner', { message: String(fault) }),
        );
    }
  }
}

/** Errors: `TOO_LARGE`. A change that does not enlarge the object always passes. */
function checkObjectSize(
  kind: Kind,
  id: ActorId,
  before: KubeObject | undefined,
  bytes: number,
  maxPayloadBytes: number,
): void {
  const room = maxPayloadBytes - RESERVE_BYTES;
  if (bytes <= Math.min(room, MAX_OBJECT_BYTES) || (before && bytes <= bytesOf(before))) return;
  checkKindSize(kind, id, bytes);
  if (bytes <= room) return;
  const text = `${bytes} bytes exceed the NATS message limit of ${room}`;
  throw new TroupeError('TOO_LARGE', `${id.plural} "${id.name}": ${text}${payloadAdvice(maxPayloadBytes)}`);
}

function bytesOf(object: KubeObject): number {
  return Buffer.byteLength(JSON.stringify(object));
}

function markQuarantined(object: KubeObject, { since, event, message }: Quarantine): KubeObject {
  const status = (object.status ?? {}) as { conditions?: { type: string }[] };
  const condition = {
    type: 'Quarantined',
    status: 'True',
    reason: 'StepFailed',
    message: `${event}: ${message}`,
    lastTransitionTime: since,
  };
  const conditions = [...(status.conditions ?? []).filter(({ type }) => type !== 'Quarantined'), condition];
  return { ...object, status: { ...status, conditions } };
}
