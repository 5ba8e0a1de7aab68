// The operations of `kubectl rollout` on a Deployment, StatefulSet or DaemonSet.

import type { KubeObject } from '../../schemas/object.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import { RESTARTED } from '../../schemas/workload/well-known-keys.ts';
import type { Client } from '../client.ts';
import type { Patch } from '../kind-types.ts';
import type { ObjectRef } from '../object-ref.ts';
import { retryOnConflict } from '../retry-on-conflict.ts';
import type { UntilOptions } from '../types.ts';
import { RolloutError } from './error.ts';
import { rolloutProgress } from './progress.ts';
import { findRollbackTarget, listRevisions } from './revisions.ts';
import { rolledBack } from './undo.ts';

/** The stored workload can have unknown fields, which its caller has not written. */
const LENIENT = { fieldValidation: 'Warn' } as const;

export type Workload = KubeObject<{ readonly template?: PodTemplate; readonly paused?: boolean }>;

export class Rollout<T extends Workload> {
  readonly #client: Client;
  readonly #workload: ObjectRef<T>;

  /** @internal */
  constructor(client: Client, workload: ObjectRef<T>) {
    this.#client = client;
    this.#workload = workload;
  }

  /**
   * Resolves when all replicas are updated and available. Errors: `TIMEOUT`; `INVALID` after the progress deadline,
   * for a rejected release, or with the OnDelete strategy.
   */
  untilComplete(options: UntilOptions = {}): Promise<T> {
    const isComplete = (object: T): boolean => rolloutProgress(object, 0).isDone;
    return this.#workload.until(isComplete, { expected: 'a complete rollout', ...options });
  }

  /** The retained pod templates, oldest first. */
  async history(): Promise<{ revision: number; template: PodTemplate }[]> {
    const history = await listRevisions(this.#client, await this.#workload.get());
    return history.map(({ number, template }) => ({ revision: number, template }));
  }

  /** Starts replacing all pods. Errors: `INVALID` while paused. */
  async restart(): Promise<T> {
    const { spec } = await this.#unpaused();
    // The template must change even if the clock has not moved since the last restart.
    const lastMs = Date.parse(spec!.template!.metadata?.annotations?.[RESTARTED] as string) || 0;
    const time = new Date(Math.max(this.#client.clock.now(), lastMs + 1)).toISOString();
    return this.#patchSpec({ template: { metadata: { annotations: { [RESTARTED]: time } } } });
  }

  /**
   * Restores the template of `revision`; by default the previous one. Errors: `INVALID` if paused, if it is not
   * retained, or if only a Secret or ConfigMap has changed since.
   */
  undo(revision = 0): Promise<T> {
    return retryOnConflict(async () => {
      const workload = await this.#unpaused();
      const target = findRollbackTarget(workload, await listRevisions(this.#client, workload), revision);
      return (await this.#client.replace(rolledBack(workload, target), LENIENT)) as T;
    });
  }

  /** Stops rolling out template changes until `resume`. Deployments only. */
  pause(): Promise<T> {
    return this.#patchSpec({ paused: true });
  }

  resume(): Promise<T> {
    return this.#patchSpec({ paused: false });
  }

  #patchSpec(spec: object): Promise<T> {
    return this.#workload.patch({ spec } as Patch<T>, LENIENT);
  }

  async #unpaused(): Promise<T> {
    const workload = await this.#workload.get();
    if (!workload.spec!.paused) return workload;
    throw new RolloutError(`deployment "${workload.metadata.name}" is paused: resume its rollout first`);
  }
}
