// The node's heartbeat, which never touches the durable bucket; and the knowledge of having been away: cut off, or
// standing still, for so long that the node may have been taken for lost.
import type { Bus, Clock, Timer } from '../../../../messaging/ports.ts';
import type { Wire } from '../api/wire.ts';
import type { AgentLimits } from '../limits.ts';

export interface HeartOptions {
  readonly clock: Clock;
  readonly bus: Bus;
  readonly wire: Wire;
  readonly node: string;
  /** Tells one life of the agent from the next. */
  readonly incarnation: string;
  readonly limits: Pick<AgentLimits, 'heartbeatMs' | 'awayMs'>;
  readonly pods: () => number;
  /** The node is back after it may have been taken for lost. */
  readonly onReturn: () => void;
  /** The Node object was deleted. */
  readonly onDeleted: () => void;
  /** False while another machine is the node. */
  readonly isNode: () => boolean;
}

export class Heart {
  private readonly options: HeartOptions;
  private readonly stopListening: () => void;
  private timer: Timer | undefined;
  /** Monotonic time of the last beat that could be heard. */
  private heardAt: number;

  /** Beats from now on. */
  constructor(options: HeartOptions) {
    this.options = options;
    const { bus, clock, wire, node, onReturn, onDeleted } = options;
    this.heardAt = clock.monotonic();
    // The cluster itself says so, too, when this side has not noticed.
    const self = { plural: 'nodes', namespace: '', name: node };
    const facts = [
      bus.subscribe(wire.subjects.fact(self, 'ready'), () => onReturn()),
      bus.subscribe(wire.subjects.fact(self, 'deleted'), () => onDeleted()),
    ];
    this.stopListening = () => {
      for (const one of facts) one.unsubscribe();
    };
    this.beat();
  }

  /** At once, since this machine is the node from now on. */
  hurry(): void {
    this.timer?.cancel();
    this.beat();
  }

  stop(): void {
    this.timer?.cancel();
    this.stopListening();
  }

  private beat(): void {
    const { clock, bus, wire, node, incarnation, limits, pods, onReturn, isNode } = this.options;
    const { epoch } = wire;
    if (isNode())
      wire.publish(wire.subjects.beat(node), { node, at: clock.now(), pods: pods(), incarnation, epoch });
    const now = clock.monotonic();
    if (bus.status === 'connected') {
      if (now - this.heardAt > limits.awayMs) onReturn();
      this.heardAt = now;
    }
    this.timer = clock.after(limits.heartbeatMs, () => this.beat());
  }
}
