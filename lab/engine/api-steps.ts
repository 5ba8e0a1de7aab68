// Runs the steps that need only the API: user actions, pod kills, drains and other work. They are the same in the
// simulation and on lab machines.

import { Rollout } from '../../client/rollout/rollout.ts';
import { parseObjectId } from '../../client/target.ts';
import { stateLabel } from '../../dashboard/model/states.ts';
import { HEADER } from '../../messaging/envelope.ts';
import { keyOf } from '../../messaging/identity.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import type { ActionStep } from '../scenarios/scenario.ts';
import { podsToDrain } from './drains.ts';
import type { StepOutcome } from './no-effect.ts';
import { labelOf, pathOf } from './objects.ts';
import { otherWork } from './other-work.ts';
import type { Heal, Injection, StepWorld } from './world.ts';

const RETRY_MS = 1_000;
/** As in `kubectl drain`. */
const EVICTION_RETRY_MS = 5_000;
const HEAL_ATTEMPTS = 3;

/** An object or its Scale. */
interface Written {
  readonly metadata: Pick<KubeObject['metadata'], 'resourceVersion' | 'deletionTimestamp'>;
  readonly spec?: { readonly replicas?: unknown };
}

/** The number of active drains by node. Several schedulers can share a world. */
const drainsByWorld = new WeakMap<StepWorld, Map<string, number>>();

export class ApiSteps {
  readonly #world: StepWorld;
  readonly #signal: AbortSignal;
  readonly #drains: Map<string, number>;
  /** By label: the results of earlier steps, which the index of objects may not have yet. */
  readonly #written = new Map<string, Written>();

  /** Requests are retried until `signal` aborts. */
  constructor(world: StepWorld, signal: AbortSignal) {
    this.#world = world;
    this.#signal = signal;
    this.#drains = drainsByWorld.get(world) ?? new Map();
    drainsByWorld.set(world, this.#drains);
  }

  /** Resolves when the cluster has accepted the action. It does not wait for a rollout to finish. */
  act(step: Exclude<ActionStep, { type: 'wait' }>, outcome: StepOutcome): Promise<void> {
    return 'object' in step ? this.#change(step, outcome) : this.#submit(step, outcome);
  }

  async #submit(step: ActionStep & { type: 'apply' | 'publish' }, outcome: StepOutcome): Promise<void> {
    const { client } = this.#world;
    const { hit, conclude, noteFailure, ignoreTimeout } = trackEffect(outcome);
    if (step.type === 'apply') {
      for (const object of step.objects) {
        const apply = async (): Promise<void> => {
          const [applied] = await client.apply(object, { fieldValidation: 'Strict' });
          this.#written.set(labelOf(applied!.object), applied!.object);
          hit(labelOf(applied!.object));
          conclude(applied!.result === 'unchanged' && 'it changed no object');
        };
        await this.#retry(apply, 0, noteFailure);
      }
      return;
    }
    const { subject, data, headers } = step;
    const { streams, deliveries } = this.#world;
    if (!streams) throw new TroupeError('NOT_FOUND', `no stream stores the subject ${subject}`);
    const publish = () =>
      streams.publish(subject, data, { headers }).then((position) => {
        hit(subject);
        outcome.noEffect = deliveries?.follow(position);
      }, ignoreTimeout);
    return this.#retry(publish);
  }

  async #change(step: Extract<ActionStep, { object: unknown }>, outcome: StepOutcome): Promise<void> {
    const { client, objects } = this.#world;
    const { hit, conclude, noteFailure, ignoreTimeout } = trackEffect(outcome);
    const { kind, namespace, name } = step.object;
    const path = `${namespace}/${name}`;
    const request = async (): Promise<void> => {
      const schema = await client.kinds.named(kind);
      const id = parseObjectId(schema, path);
      const label = labelOf({ kind: schema.kind, metadata: id });
      const before = newerOf(objects.at(keyOf(id))?.object, this.#written.get(label));
      let reason: string | false;
      if (step.type === 'delete') {
        await client.delete(kind, path);
        reason = !!before?.metadata.deletionTimestamp && 'was already being deleted';
      } else if (step.type === 'scale') {
        this.#written.set(label, await client.scale(kind, path, step.replicas));
        reason = before?.spec?.replicas === step.replicas && `was already scaled to ${step.replicas}`;
      } else if (step.type === 'rollout') {
        reason = false;
        await this.#rollOut(step, path, () => {
          reason = `already had the image ${step.image}`;
        });
      } else {
        const reply = await client.raw.ask('send', id, { body: step.event }).catch(ignoreTimeout);
        if (!reply) return;
        reason = reply.headers[HEADER.result] === 'unchanged' && unhandledText(reply.value, step.event.type);
      }
      hit(label);
      conclude(reason && `${label} ${reason}`);
    };
    await this.#retry(request, 0, noteFailure).catch((error) => {
      ignoring('NOT_FOUND')(error);
      conclude(`${kind} ${path} did not exist`);
    });
  }

  async killPod(pod: Pod, hit: Injection['hit'], isGraceful = false): Promise<void> {
    const options = {
      ...(!isGraceful && { gracePeriodSeconds: 0 }),
      preconditions: { uid: pod.metadata.uid },
    };
    const kill = () => this.#world.client.delete('pods', pathOf(pod), options);
    await this.#retry(() => kill().then(() => hit(pathOf(pod)), ignoring('NOT_FOUND', 'CONFLICT')));
  }

  /** Cordons the node and evicts its pods until the drain is healed. */
  async drain(node: string, hit: Injection['hit']): Promise<Heal> {
    const { client, clock, objects } = this.#world;
    const cordon = (unschedulable: true | null) => client.patch('nodes', node, { spec: { unschedulable } });
    const healed = new AbortController();
    const count = (change: number) =>
      this.#drains.set(node, (this.#drains.get(node) ?? 0) + change).get(node);
    const evictAll = async (): Promise<void> => {
      while (!healed.signal.aborted) {
        // A refused eviction is tried again in the next round.
        await Promise.allSettled(
          podsToDrain(node, objects)
            .filter(({ metadata }) => !metadata.deletionTimestamp)
            .map((pod) => client.evict(pathOf(pod))),
        );
        await clock.sleep(EVICTION_RETRY_MS, healed.signal);
      }
    };
    count(1);
    await this.#retry(() => cordon(true).then(() => hit(node)));
    void evictAll();
    return async () => {
      healed.abort();
      if (count(-1) === 0) await this.#retry(() => cordon(null), HEAL_ATTEMPTS);
    };
  }

  /** Creates pods that request all free CPU and memory, until the fault is healed. */
  async fillCluster(priority: number, random: Injection['random'], hit: Injection['hit']): Promise<Heal> {
    const { client, objects } = this.#world;
    const { prerequisites, pods } = otherWork(objects, priority, random.uuid().slice(0, 5));
    for (const object of prerequisites) await this.#retry(() => client.apply(object));
    for (const pod of pods) await this.#retry(() => client.apply(pod).then(() => hit(pod.spec!.nodeName!)));
    return async () => {
      for (const pod of pods) {
        const remove = () => client.delete('pods', pathOf(pod)).catch(ignoring('NOT_FOUND'));
        await this.#retry(remove, HEAL_ATTEMPTS);
      }
    };
  }

  async #rollOut(
    { object, image, container }: ActionStep & { type: 'rollout' },
    path: string,
    onSameImage: () => void,
  ): Promise<unknown> {
    const { client } = this.#world;
    const workload = client.resource<KubeObject<{ template?: PodTemplate }>>(object.kind).ref(path);
    const current = await workload.get();
    const containers = current.spec?.template?.spec?.containers;
    if (!containers) throw new TroupeError('INVALID', `${labelOf(current)} has no pod template`);
    const changed = containers.find(({ name }) => name === (container ?? name));
    if (!changed) throw new TroupeError('INVALID', `${labelOf(current)} has no container "${container}"`);
    if (image === undefined) return new Rollout(client, workload).restart();
    if (changed.image === image) onSameImage();
    changed.image = image;
    return client.patch(object.kind, path, { spec: { template: { spec: { containers } } } });
  }

  /** `finalAttempts` are made even after the fault phase has ended. */
  async #retry(
    request: () => Promise<unknown>,
    finalAttempts = 0,
    onRetry?: (error: unknown) => void,
  ): Promise<void> {
    // Not retry(): the number of attempts is limited only once the signal is aborted.
    for (let left = finalAttempts; !this.#signal.aborted || left-- > 0; ) {
      try {
        await request();
        return;
      } catch (error) {
        if (!isTemporary(error)) throw error;
        onRetry?.(error);
        await this.#world.clock.sleep(RETRY_MS);
      }
    }
  }
}

/** A step has had an effect if any of its requests has. One that has timed out may have been applied. */
function trackEffect(outcome: StepOutcome) {
  outcome.noEffect = 'the cluster did not accept it within spec.duration';
  let mayHaveEffect = false;
  const conclude = (noEffect: string | false): void => {
    mayHaveEffect ||= !noEffect;
    outcome.noEffect = (!mayHaveEffect && noEffect) || undefined;
  };
  const noteFailure = (error: unknown): void => {
    if (hasCode(error, 'TIMEOUT')) conclude(false);
  };
  // A message or an event that may have been delivered is not sent again.
  const ignoreTimeout = (error: unknown): undefined => {
    noteFailure(error);
    ignoring('TIMEOUT')(error);
  };
  return { hit: outcome.hit, conclude, noteFailure, ignoreTimeout };
}

function newerOf(left: Written | undefined, right: Written | undefined): Written | undefined {
  const versionOf = (object?: Written): number => Number(object?.metadata.resourceVersion ?? 0);
  return versionOf(left) >= versionOf(right) ? left : right;
}

function unhandledText(reply: unknown, type: string): string {
  const phase = stateLabel((reply as KubeObject | undefined)?.status?.phase);
  return `did not handle "${type}"${phase && ` in the phase ${phase}`}`;
}

/** A webhook that is down can come back. */
function isTemporary(error: unknown): boolean {
  return error instanceof TroupeError && (error.retry || error.details.isCallFailed === true);
}

function ignoring(...codes: TroupeError['code'][]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
  };
}
