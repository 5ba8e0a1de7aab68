// Makes a machine's behavior that of a Kubernetes object. It adds the write verbs with their admission, creation by a
// first message, the status that clients write, size limits, reconciles, resource versions and Events.

import type { ActorId } from '../../messaging/identity.ts';
import type { InspectedWait } from '../../messaging/inspection.ts';
import { EDITED } from '../../schemas/custom/failures.ts';
import type { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import {
  asDurable,
  CHILD_QUARANTINED,
  controller,
  durableMachine,
  type Effect,
  isDurable,
  isUserEvent,
  type MachineDecider,
  type MachineHost,
  type ObjectWrite,
  RECONCILE,
  runStages,
  type Stage,
  type Turn,
  withCondition,
} from '../machines/index.ts';
import {
  type ActorHandle,
  type ActorMessage,
  type ActorRecord,
  type Behavior,
  CREATE,
  type Decider,
  type Decision,
  type LoadedRecord,
  type Quarantine,
  type RunningWork,
  verbOf,
} from '../runtime/index.ts';
import { admitFirstMessage } from './admission/first-message.ts';
import { admitOnce } from './admission/slow-results.ts';
import { type ActorDefinition, admissionOf } from './definition/definition.ts';
import type { SharedRule } from './definition/observation.ts';
import { presentRecord, withResourceVersion } from './definition/stored-objects.ts';
import { ActorControl, CONTROL_EVENTS } from './operations/actor-control.ts';
import { checkInTurn } from './operations/condition.ts';
import { followsLog } from './operations/log-followers.ts';
import { Reconciler } from './reconcile/reconciler.ts';
import type { ResourceHost } from './registry/registry.ts';
import { asksToUpgrade, decideRewrite } from './upgrades/actor-upgrade.ts';
import { clientStatusStage, decideCorrection } from './verbs/client-status.ts';
import { checkObjectSize } from './verbs/sizes.ts';
import { KUBERNETES_VERB_RULES, USER_VERB_RULES, type VerbRules } from './verbs/verb-context.ts';

export type AsResourceHost = ResourceHost & MachineHost & { readonly sharedRule: SharedRule | undefined };

/** What the actors of one kind share. */
interface Resource {
  readonly definition: ActorDefinition;
  readonly verbRules: VerbRules;
  /** They follow each step of the machine (machines/decisions/pipeline.ts). */
  readonly objectStages: readonly Stage<Turn>[];
}

export function asResource(definition: ActorDefinition, host: AsResourceHost): Behavior {
  const { kind, isHosted } = definition;
  const inner = isDurable(definition) ? durableMachine(definition, host) : controller(definition, host);
  const resource = {
    definition,
    verbRules: isHosted ? USER_VERB_RULES : KUBERNETES_VERB_RULES,
    objectStages: [clientStatusStage(definition), checkObjectSize, withObjectRevision],
  };
  const { dueBefore, effectsToResume } = inner;
  // A kind that allocates addresses reads first, since a needless allocation would have to be freed.
  const allocates = admissionOf(definition).some(({ kinds, reserve }) => reserve && !kinds);
  return {
    ...inner,
    shardGroup: isHosted ? kind.plural : undefined,
    keyRetention: isDurable(definition) ? definition.keyRetention : undefined,
    isConfidential: kind.confidential !== undefined,
    attach: (actor) => new ResourceActor(resource, inner.attach(actor), host, actor),
    repeatReply: (request, { record, revision }) =>
      inner.repeatReply(request, record) ?? presentRecord(record, revision),
    present: withResourceVersion,
    mayPresumeAbsent: ({ event, options }) => event.type === CREATE && !options?.dryRun && !allocates,
    markQuarantined: (object, { since, event, message }) =>
      withCondition(object, 'Quarantined', { since, reason: 'StepFailed', message: `${event}: ${message}` }),
    // A paused actor is not upgraded, and starts no effects.
    dueBefore:
      dueBefore &&
      ((message, actor) => (actor.current?.record.actor.isPaused ? [] : dueBefore(message, actor))),
    effectsToResume: effectsToResume && ((record) => (record.actor.isPaused ? [] : effectsToResume(record))),
  };
}

class ResourceActor implements Decider {
  readonly id: ActorId;
  readonly definition: ActorDefinition;
  readonly verbRules: VerbRules;
  readonly receive: Decider['receive'];
  readonly pending: Decider['pending'];
  readonly joins: Decider['joins'];
  private readonly objectStages: readonly Stage<Turn>[];
  private readonly inner: MachineDecider;
  private readonly host: AsResourceHost;
  private readonly actor: ActorHandle;
  private reconciler: Reconciler | undefined;
  private control: ActorControl | undefined;

  constructor(resource: Resource, inner: MachineDecider, host: AsResourceHost, actor: ActorHandle) {
    this.id = actor.id;
    this.definition = resource.definition;
    this.verbRules = resource.verbRules;
    this.objectStages = resource.objectStages;
    this.inner = inner;
    this.receive = inner.receive;
    this.pending = inner.pending;
    this.joins = inner.joins;
    this.host = host;
    this.actor = actor;
  }

  get work(): RunningWork | undefined {
    const state = this.actor.current?.record.actor;
    if (state?.isPaused || state?.deadlines[EDITED] !== undefined) this.openControl();
    return this.control ?? this.inner.work;
  }

  waits(record: ActorRecord): InspectedWait[] {
    return this.inner.waits?.(record) ?? [];
  }

  private openControl(): void {
    const { definition, host, actor } = this;
    const { work } = this.inner;
    this.control ??= work && new ActorControl({ definition: asDurable(definition), host, actor }, work);
  }

  prepare(message: ActorMessage): ActorMessage {
    if (CONTROL_EVENTS.has(message.event.type) || followsLog(message)) this.openControl();
    if (
      message.event.type !== RECONCILE ||
      asksToUpgrade(message) ||
      this.actor.current?.record.actor.isPaused
    )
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
    if (message.options?.condition !== undefined) checkInTurn(this.definition.kind, message, current);
    if (message.event.mustStore && asksToUpgrade(message)) return decideRewrite(message, actor);
    if (verbOf(message.event)) {
      inner.checkRelease?.(message);
      return admitOnce(this, message, current, host, (write) =>
        this.run(message, actor.current?.record, write),
      );
    }
    const enriching = inner.enrich?.(message);
    if (enriching) return enriching.then((enriched) => this.run(enriched, current?.record));
    if (current || !isDurable(this.definition) || !this.definition.initialSpec || !isUserEvent(message))
      return this.run(message, current?.record);
    const run = (creation: ActorMessage, write: ObjectWrite) => this.runFirst(creation, write, message);
    return admitFirstMessage(this, message, host, run).catch((error) => {
      inner.checkRelease?.(message, error);
      throw error;
    });
  }

  private run(message: ActorMessage, before: ActorRecord | undefined, write?: ObjectWrite): Decision {
    const turn = this.inner.turnOf(message, before, write);
    return this.complete(this.step(turn), turn);
  }

  /** The creation and the first message are two steps in one commit. */
  private runFirst(creation: ActorMessage, write: ObjectWrite, message: ActorMessage): Decision {
    const turn = this.inner.turnOf(message, undefined);
    const created = this.step({ ...turn, message: creation, write });
    const handled = this.step({ ...turn, before: created.record });
    const record = handled.record ?? created.record;
    const effects = [...created.effects, ...handled.effects];
    return this.complete({ ...handled, record, effects, fact: 'created' }, turn);
  }

  private step(turn: Turn): Decision {
    const correction = decideCorrection(turn);
    if (correction) return withObjectRevision(correction, turn);
    return runStages(this.objectStages, this.inner.step(turn), turn);
  }

  private complete(stepped: Decision, turn: Turn): Decision {
    const decision = this.inner.complete?.(stepped, turn) ?? stepped;
    return decision.record === stepped.record ? decision : withObjectRevision(decision, turn);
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

function withObjectRevision(decision: Decision, { actor }: Turn): Decision {
  const record = decision.record && actor.versioned(decision.record);
  return record === decision.record ? decision : { ...decision, record };
}
