// The Kubernetes Events of a simulation. Those of agents are kept in memory instead of being sent, so that recording
// them costs no messages and does not change the trace.

import type { RecordEvent } from '../../actors/node/agent/scope.ts';
import { EventRecorder, type EventWrite, KERNEL_LIMITS } from '../../actors/resources/index.ts';
import { decode } from '../../messaging/envelope.ts';
import type { World } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { Event } from '../../schemas/event.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { SimCluster } from './cluster.ts';
import { CLUSTER } from './trace.ts';

/** The oldest Events of agents are discarded beyond this number. An Event has about 1 KiB at most. */
const MAX_AGENT_EVENTS = 10_000;

export class SimEvents {
  readonly #cluster: SimCluster;
  readonly #ofAgents = new Map<string, KubeObject>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  recorderFor(node: string, { clock, trace }: World): RecordEvent {
    const sink = async ({ key, event }: EventWrite): Promise<void> => {
      const id = `${node} ${key}`;
      this.#ofAgents.delete(id);
      this.#ofAgents.set(id, event);
      if (this.#ofAgents.size > MAX_AGENT_EVENTS) this.#ofAgents.delete(this.#ofAgents.keys().next().value!);
    };
    const inFlight = KERNEL_LIMITS.maxEventWrites;
    const recorder = new EventRecorder({
      sink,
      clock,
      trace,
      component: 'kubelet',
      instance: node,
      inFlight,
    });
    return (involved, details) => {
      this.#cluster.timeline.idle.noteChange();
      recorder.record(involved, details);
    };
  }

  /** The Events of hosts and agents, in the order of their last occurrence. */
  list(): KubeObject[] {
    const { network, clock } = this.#cluster;
    const stored = network.buckets.get(bucketsOf(CLUSTER).events)?.snapshot('>', clock.now()) ?? [];
    const ofHosts = stored.map(({ value }) => (decode(value) as { object: KubeObject }).object);
    const timeOf = (event: KubeObject) => Date.parse((event as Event).lastTimestamp!);
    return [...ofHosts, ...this.#ofAgents.values()].sort((left, right) => timeOf(left) - timeOf(right));
  }
}
