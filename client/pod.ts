// A handle on one pod: wait for a condition, read it, delete it, or read its logs. Waiting uses a watch, not polling.

import type { ActorId } from '../messaging/identity.ts';
import { findKind } from '../schemas/kind-table.ts';
import type { Pod } from '../schemas/pod/kind.ts';
import type { ContainerStatus } from '../schemas/pod/pod-status.ts';
import type { Client } from './client.ts';
import { ObjectRef } from './object-ref.ts';
import type { LogOptions } from './types.ts';

/** A handle on a named pod, which need not exist. */
export class PodRef extends ObjectRef<Pod> {
  readonly #client: Client;

  constructor(client: Client, id: ActorId) {
    super(client, findKind('pods')!, id);
    this.#client = client;
  }

  /** A container's log. Errors: `NOT_FOUND`, `BAD_REQUEST` before the container has started. */
  logs(options?: LogOptions): AsyncIterable<Uint8Array> {
    return this.#client.logs(this.path, options);
  }

  protected override summary(pod: Pod): string {
    return describePod(pod);
  }
}

/** Summarizes a pod's phase and the reasons why it is waiting, in one line. */
export function describePod(pod: Pod): string {
  const status = pod.status ?? {};
  const parts: string[] = [`phase ${status.phase ?? 'Pending'}`];
  if (pod.metadata.deletionTimestamp) parts.push('is being deleted');
  for (const container of [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])]) {
    parts.push(describeContainer(container));
  }
  for (const { type, status: value, reason, message } of status.conditions ?? []) {
    if (type === 'PodScheduled' && value !== 'True') parts.push(join('not scheduled', reason, message));
  }
  return parts.join(', ');
}

function describeContainer({ name, state = {}, ready, restartCount }: ContainerStatus): string {
  const restarts = restartCount > 0 ? ` after ${restartCount} restarts` : '';
  const { waiting, terminated, running } = state;
  if (waiting) return join(`container ${name} waiting${restarts}`, waiting.reason, waiting.message);
  if (terminated) {
    const exit = `container ${name} terminated with exit code ${terminated.exitCode}${restarts}`;
    return join(exit, terminated.reason, terminated.message);
  }
  const stateText = running ? (ready ? 'running and ready' : 'running, not ready') : 'not started';
  return `container ${name} ${stateText}${restarts}`;
}

function join(what: string, reason: string | undefined, message: string | undefined): string {
  const why = [reason, message].filter(Boolean).join(': ');
  return why ? `${what} (${why})` : what;
}
