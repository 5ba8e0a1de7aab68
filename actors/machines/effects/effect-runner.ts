// Runs effects after a commit, and publishes facts, dead letters and quarantine notifications. It makes no decisions
// and never throws. The result of an effect is sent back to the actor as an event.

import type { AnyEventObject } from 'xstate';
import { asTroupeError, encode, statusOf } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { World } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { requestsDryRun } from '../../../messaging/verb-options.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { EffectScope, EventDetails } from '../../resources/definition/definition.ts';
import type { EventRecorder } from '../../resources/events/event-recorder.ts';
import type { Registry } from '../../resources/registry/registry.ts';
import { RENAMED_REQUEST_OPTIONS, withCurrentNames } from '../../resources/renamed.ts';
import type { ActivationHost, ActiveActor } from '../../runtime/activation/activation-host.ts';
import type { ActorMessage } from '../../runtime/activation/mailbox.ts';
import { FactPublisher } from '../../runtime/facts/facts.ts';
import type { ActorRequester } from '../../runtime/sharding/actor-requester.ts';
import type { Router } from '../../runtime/sharding/router.ts';
import type { ActorRecord } from '../../runtime/store/record.ts';
import type { View } from '../../runtime/store/view.ts';
import { effectSpan } from '../../runtime/telemetry/actor-spans.ts';
import { CHILD_QUARANTINED, EFFECT_FAILED } from '../decisions/decide.ts';
import { callsOf } from '../outbox/calls.ts';
import type { Effect } from '../xstate/step.ts';

export interface EffectRunnerOptions {
  readonly world: World;
  readonly cluster: string;
  readonly name: string;
  readonly subjects: Subjects;
  readonly view: View;
  readonly router: Router;
  readonly requester: ActorRequester;
  readonly recorder: EventRecorder;
  /** Aborted when the host stops. */
  readonly signal: AbortSignal;
  /** Delivers the result of an effect to the actor with that uid. */
  readonly deliver: (id: ActorId, event: AnyEventObject, fields: Partial<ActorMessage>) => void;
  /** False when this host may not act for the actor any more. */
  readonly owns: (id: ActorId) => boolean;
  readonly registry: Registry;
  readonly nodeEpoch?: (view: View, node: string) => number | undefined;
  readonly inspector: ActivationHost['inspector'];
}

export class EffectRunner {
  private readonly options: EffectRunnerOptions;
  private readonly facts: FactPublisher;

  constructor(options: EffectRunnerOptions) {
    this.options = options;
    const { world, cluster, name, subjects } = options;
    const { bus, clock } = world;
    this.facts = new FactPublisher({ bus, clock, subjects, source: `troupe/${cluster}/${name}` });
  }

  perform(
    activation: ActiveActor,
    effect: Effect,
    record: ActorRecord,
    revision: number,
  ): Promise<void> | undefined {
    if (effect.type === 'announce') {
      const { fact, ...more } = effect.params as { fact: string };
      this.options.inspector.log?.add('fact', activation.key, '', fact);
      this.tryPublish(activation.key, () => this.facts.announce(activation.id, fact, record, revision, more));
      return;
    }
    const perform = activation.definition.effects[effect.type];
    if (!perform) {
      this.options.world.trace.log('error', 'effect is not defined', {
        key: activation.key,
        effect: effect.type,
      });
      return;
    }
    const end = activation.begin();
    const { uid } = record.object.metadata;
    const span =
      activation.span && effectSpan(this.options.world, activation.id, effect.type, activation.span);
    const signal = activation.work?.signalOf(effect);
    const scope = this.scope(activation, record, revision, span?.traceparent, signal, effect);
    // The result is queued in the mailbox before the effect counts as finished.
    return this.run(activation, effect, { uid, signal }, span, () => perform(effect.params, scope)).finally(
      end,
    );
  }

  private async run(
    activation: ActiveActor,
    effect: Effect,
    { uid, signal }: Pick<ActorMessage, 'uid' | 'signal'>,
    span: Span | undefined,
    perform: () => Promise<AnyEventObject | undefined>,
  ): Promise<void> {
    let event: AnyEventObject | undefined;
    try {
      event = await perform();
    } catch (error) {
      span?.fail(error);
      const { code, message } = asTroupeError(error);
      event = { type: EFFECT_FAILED, effect: effect.type, code, message };
      if (activation.definition.isHosted) event.params = effect.params;
      if (!signal?.aborted)
        this.options.world.trace.log('warn', 'effect failed', {
          key: activation.key,
          effect: effect.type,
          code,
          message,
        });
    }
    span?.end();
    if (event && !this.options.signal.aborted && !signal?.aborted)
      this.options.deliver(activation.id, event, { uid, signal, traceparent: span?.traceparent });
  }

  scope(
    activation: ActiveActor,
    record: ActorRecord,
    fence: number,
    traceparent?: string,
    signal = this.options.signal,
    effect?: Effect,
  ): EffectScope {
    const { id, key } = activation;
    const sender = { from: key, fence, traceparent, shouldContinue: () => this.options.owns(id) };
    const { object } = record;
    const recordEvent = (details: EventDetails) =>
      this.options.recorder.record(involvedObject(record), details);
    return {
      signal,
      self: id,
      uid: object.metadata.uid ?? '',
      fence,
      object,
      world: this.options.world,
      cluster: this.options.cluster,
      view: this.options.view,
      ask: (to, event, how) => {
        const identity = how?.id === undefined || requestsDryRun(how.options) ? undefined : 'effect';
        return this.options.requester.askFromActor(id, to, event, { ...sender, ...how, identity });
      },
      askNode: (node, verb, body, how) => {
        this.options.inspector.log?.add('request', key, `node/${node}`, verb);
        return this.options.router.askNode(node, verb, body, {
          epoch: this.options.nodeEpoch?.(this.options.view, node),
          ...sender,
          ...withCurrentNames(how ?? {}, RENAMED_REQUEST_OPTIONS),
        });
      },
      callActor: callsOf(activation, record, effect, () => this.options.world.random.uuid(), traceparent),
      recordEvent,
      note: recordEvent,
    };
  }

  /** Publishes a dead letter. For a confidential kind it contains only the event's type. */
  deadLetter(id: ActorId, failed: ActorMessage, error: TroupeError, kind: Kind | undefined): void {
    const event = kind?.confidential ? { type: failed.event.type } : failed.event;
    const deadLetter = { event, id: failed.id, from: failed.from, reason: statusOf(error) };
    this.tryPublish(keyOf(id), () =>
      this.options.world.bus.publish(this.options.subjects.dead(id), encode(deadLetter)),
    );
  }

  /** Publishes a best-effort notification. A failure is only logged. */
  private tryPublish(key: string, publish: () => void): void {
    try {
      publish();
    } catch (error) {
      this.options.world.trace.log('warn', 'failed to send a notification', { key, message: String(error) });
    }
  }

  /** Reports a quarantine with a fact, a Kubernetes Event and a message to each owner. */
  quarantined(activation: ActiveActor, record: ActorRecord, failed: ActorMessage, error: Error): void {
    const why = { event: failed.event.type, message: error.message };
    this.tryPublish(activation.key, () => this.facts.announce(activation.id, 'quarantined', record, 0, why));
    const message = `quarantined after repeated failures on ${failed.event.type}: ${error.message}`;
    this.options.recorder.record(involvedObject(record), { type: 'Warning', reason: 'Quarantined', message });
    const { namespace = '', ownerReferences = [] } = record.object.metadata;
    for (const owner of ownerReferences) {
      const { plural, namespaced } = this.options.registry.ofType(owner)?.kind ?? {};
      if (!plural) continue;
      const event = { type: CHILD_QUARANTINED, child: activation.key, message: error.message };
      this.options.router
        .ask({ plural, namespace: namespaced ? namespace : '', name: owner.name }, event, {
          from: activation.key,
        })
        .catch((fault) =>
          this.options.world.trace.log('warn', 'failed to notify the owner', { message: String(fault) }),
        );
    }
  }
}

function involvedObject({ object }: ActorRecord) {
  const { namespace = '', name, uid = '' } = object.metadata;
  return { kind: object.kind, apiVersion: object.apiVersion, namespace, name, uid };
}
