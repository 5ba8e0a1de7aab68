// Evicts the pods of a node concurrently, under one shared timeout. Each eviction is retried while a
// PodDisruptionBudget refuses it, and is complete once the pod is deleted.

import type { Client } from '../../client/index.ts';
import { poll } from '../../messaging/retry.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { goDuration } from '../../schemas/time.ts';
import { markDryRun } from '../change/dry-run.ts';
import { waitForRemoval } from '../removal.ts';
import type { Session } from '../session.ts';

export interface PodEvictorOptions {
  readonly session: Session;
  readonly client: Client;
  readonly dryRun: boolean;
  readonly graceSeconds: number | undefined;
  /** 0 means no timeout. */
  readonly timeoutMs: number;
  /** If false, pods are deleted directly, which bypasses PodDisruptionBudgets. */
  readonly useEvictionApi: boolean;
}

const RETRY_MS = 5_000;

export class PodEvictor {
  private readonly options: PodEvictorOptions;
  private readonly deadline: number;

  constructor(options: PodEvictorOptions) {
    this.options = options;
    const { session, timeoutMs } = options;
    this.deadline = timeoutMs > 0 ? session.clock.monotonic() + timeoutMs : Number.POSITIVE_INFINITY;
  }

  /** Resolves to the error messages once all pods are deleted or the timeout expires. */
  async evictAll(pods: readonly Pod[]): Promise<string[]> {
    const cancelled = sharedAbortController();
    const { session, timeoutMs } = this.options;
    const end = () => cancelled.abort();
    session.io.signal.addEventListener('abort', end);
    const leftMs = this.deadline - session.clock.monotonic();
    const timer = timeoutMs > 0 ? session.clock.after(Math.max(0, leftMs), end) : undefined;
    try {
      const outcomes = await Promise.all(pods.map((pod) => this.evictPod(pod, cancelled.signal)));
      if (session.io.signal.aborted) throw session.interrupted();
      return outcomes.every(Boolean) ? [] : [`drain did not complete within ${goDuration(timeoutMs)}`];
    } finally {
      end();
      timer?.cancel();
      session.io.signal.removeEventListener('abort', end);
    }
  }

  /** Resolves to false if the timeout expires before the pod is deleted. */
  private async evictPod(pod: Pod, signal: AbortSignal): Promise<boolean> {
    const { client, session, dryRun, useEvictionApi } = this.options;
    const { name, namespace } = pod.metadata;
    const outcome = await poll({ clock: session.clock, delayMs: RETRY_MS }, signal, async () => {
      const line = `${useEvictionApi ? 'evicting' : 'deleting'} pod ${namespace}/${name}`;
      session.print(markDryRun(line, dryRun));
      try {
        return (await this.requestEviction(pod)) ? 'accepted' : 'gone';
      } catch (error) {
        if (!hasCode(error, 'TOO_MANY_REQUESTS')) throw error;
        const prefix = `error when evicting pods/"${name}" -n "${namespace}" (will retry after 5s)`;
        session.warn(`${prefix}: ${error.message}`);
        // A dry run reports a refusal, and does not retry it.
        return dryRun && 'refused';
      }
    });
    if (dryRun) return true;
    if (
      outcome !== 'gone' &&
      (signal.aborted || !(await waitForRemoval(client, 'pods', pod.metadata, signal)))
    )
      return false;
    session.print(`pod/${name} ${useEvictionApi ? 'evicted' : 'deleted'}`);
    return true;
  }

  /** Resolves to false if the pod no longer exists. */
  private async requestEviction({ metadata }: Pod): Promise<boolean> {
    const { client, dryRun, graceSeconds: gracePeriodSeconds, useEvictionApi } = this.options;
    const path = `${metadata.namespace}/${metadata.name}`;
    const options = {
      preconditions: { uid: metadata.uid! },
      ...(gracePeriodSeconds === undefined ? {} : { gracePeriodSeconds }),
    };
    try {
      if (useEvictionApi) await client.evict(path, { ...options, dryRun });
      else if (!dryRun) await client.delete('pods', path, options);
      return true;
    } catch (error) {
      // A conflict means that the name now belongs to a different pod.
      if (hasCode(error, 'NOT_FOUND', 'CONFLICT')) return false;
      throw error;
    }
  }
}
