// Runs the steps that need only the API: user actions, pod kills, drains and other work. They are the same in the
// simulation and on lab machines.

import { Rollout } from '../../client/rollout/rollout.ts';
import { parseObjectId } from '../../client/target.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import type { ActionStep } from '../scenarios/scenario.ts';
import { podsToDrain } from './drains.ts';
import { labelOf, pathOf } from './objects.ts';
import { otherWork } from './other-work.ts';
import type { Heal, Injection, StepWorld } from './world.ts';

const RETRY_MS = 1_000;
/** As in `kubectl drain`. */
const EVICTION_RETRY_MS = 5_000;
const HEAL_ATTEMPTS = 3;

export class ApiSteps {
  readonly #world: StepWorld;
  readonly #signal: AbortSignal;
  /** The number of active drains by node. */
  readonly #drains = new Map<string, number>();

  /** Requests are retried until `signal` aborts. */
  constructor(world: StepWorld, signal: AbortSignal) {
    this.#world = world;
    this.#signal = signal;
  }

  /** Resolves when the cluster has accepted the action. It does not wait for a rollout to finish. */
  async act(step: Exclude<ActionStep, { type: 'wait' }>, hit: Injection['hit']): Promise<void> {
    const { client } = this.#world;
    if (step.type === 'apply') {
      for (const object of step.objects) {
        await this.#retry(async () => {
          const [applied] = await client.apply(object, { fieldValidation: 'Strict' });
          hit(labelOf(applied!.object));
        });
      }
      return;
    }
    if (step.type === 'publish') {
      const { subject, data, headers } = step;
      const { streams } = this.#world;
      if (!streams) throw new TroupeError('NOT_FOUND', `no stream stores the subject ${subject}`);
      // A message that may have been stored is not sent again.
      const publish = () =>
        streams.publish(subject, data, { headers }).then(() => hit(subject), ignoring('TIMEOUT'));
      return this.#retry(publish);
    }
    const { kind, namespace, name } = step.object;
    const path = `${namespace}/${name}`;
    await this.#retry(async () => {
      const schema = await client.kinds.named(kind);
      const id = parseObjectId(schema, path);
      if (step.type === 'delete') await client.delete(kind, path);
      else if (step.type === 'scale') await client.scale(kind, path, step.replicas);
      else if (step.type === 'rollout') await this.#rollOut(step, path);
      // An event that may have been delivered is not sent again.
      else if (!(await client.raw.ask('send', id, { body: step.event }).catch(ignoring('TIMEOUT')))) return;
      hit(labelOf({ kind: schema.kind, metadata: id }));
    }).catch(ignoring('NOT_FOUND'));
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
  ): Promise<unknown> {
    const { client } = this.#world;
    const workload = client.resource<KubeObject<{ template?: PodTemplate }>>(object.kind).ref(path);
    const current = await workload.get();
    const containers = current.spec?.template?.spec?.containers;
    if (!containers) throw new TroupeError('INVALID', `${labelOf(current)} has no pod template`);
    const changed = containers.find(({ name }) => name === (container ?? name));
    if (!changed) throw new TroupeError('INVALID', `${labelOf(current)} has no container "${container}"`);
    if (image === undefined) return new Rollout(client, workload).restart();
    changed.image = image;
    return client.patch(object.kind, path, { spec: { template: { spec: { containers } } } });
  }

  /** `finalAttempts` are made even after the fault phase has ended. */
  async #retry(request: () => Promise<unknown>, finalAttempts = 0): Promise<void> {
    // Not retry(): the number of attempts is limited only once the signal is aborted.
    for (let left = finalAttempts; !this.#signal.aborted || left-- > 0; ) {
      try {
        await request();
        return;
      } catch (error) {
        if (!isTemporary(error)) throw error;
        await this.#world.clock.sleep(RETRY_MS);
      }
    }
  }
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
