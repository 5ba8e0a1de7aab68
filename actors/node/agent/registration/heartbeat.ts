// Publishes the node's heartbeat, which is never written to the durable bucket. Also detects when the agent was
// disconnected or stalled long enough that the cluster may have marked the node as lost. That threshold is `awayMs`.
import type { Bus, Clock, Timer } from '../../../../messaging/ports.ts';
import type { Wire } from '../api/wire.ts';
import type { AgentLimits } from '../limits.ts';

export interface HeartbeatOptions {
  readonly clock: Clock;
  readonly bus: Bus;
  readonly wire: Wire;
  readonly node: string;
  /** Identifies this run of the agent. */
  readonly incarnation: string;
  readonly limits: Pick<AgentLimits, 'heartbeatMs' | 'awayMs'>;
  readonly pods: () => number;
  /** Called when the node is back after it may have been marked as lost. */
  readonly onReturn: () => void;
  /** Called when the Node object is deleted. */
  readonly onDeleted: () => void;
  /** False while another machine holds the node name. */
  readonly isNode: () => boolean;
}

export class Heartbeat {
  private readonly options: HeartbeatOptions;
  private readonly stopListening: () => void;
  private timer: Timer | undefined;
  /** Monotonic time of the last heartbeat sent while connected. */
  private lastConnectedAt: number;

  /** Starts sending heartbeats. */
  constructor(options: HeartbeatOptions) {
    this.options = options;
    const { bus, clock, wire, node, onReturn, onDeleted } = options;
    this.lastConnectedAt = clock.monotonic();
    // The `ready` fact also signals a return, in case the agent did not notice the outage.
    const self = { plural: 'nodes', namespace: '', name: node };
    const facts = [
      bus.subscribe(wire.subjects.fact(self, 'ready'), () => onReturn()),
      bus.subscribe(wire.subjects.fact(self, 'deleted'), () => onDeleted()),
    ];
    this.stopListening = () => {
      for (const one of facts) one.unsubscribe();
    };
    this.send();
  }

  /** Sends a heartbeat immediately. Called when this machine acquires the node name. */
  sendNow(): void {
    this.timer?.cancel();
    this.send();
  }

  stop(): void {
    this.timer?.cancel();
    this.stopListening();
  }

  private send(): void {
    const { clock, bus, wire, node, incarnation, limits, pods, onReturn, isNode } = this.options;
    const { epoch } = wire;
    if (isNode())
      wire.publish(wire.subjects.beat(node), { node, at: clock.now(), pods: pods(), incarnation, epoch });
    const now = clock.monotonic();
    if (bus.status === 'connected') {
      if (now - this.lastConnectedAt > limits.awayMs) onReturn();
      this.lastConnectedAt = now;
    }
    this.timer = clock.after(limits.heartbeatMs, () => this.send());
  }
}
