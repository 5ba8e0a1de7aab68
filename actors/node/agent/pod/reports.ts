// Reports one pod's status to its actor. Each report has the full status and an increasing counter, and is retried
// until acknowledged. Changes within one turn, or during a fast start, are coalesced. An unchanged status is resent
// periodically with the same counter, which causes no write and confirms that the pod still belongs on this node. In a
// report, `ending` means that the pod is terminating, and `gone` that it has been removed.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { hashOf } from '../../../../messaging/identity.ts';
import type { Clock, Timer, Trace } from '../../../../messaging/ports.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodStatus } from '../../../../schemas/pod/pod-status.ts';
import type { NodeReported, ReportAnswer } from '../../../../schemas/protocols/node.ts';
import type { AgentClient } from '../api/agent-client.ts';
import { Delivery } from '../api/delivery.ts';
import type { AgentLimits } from '../limits.ts';

export interface ReporterOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: AgentLimits;
  readonly client: AgentClient;
  readonly node: string;
  readonly pod: Pod;
  /** Returns undefined if the pod's containers no longer exist. Only its removal is reported then. */
  readonly status: () => PodStatus | undefined;
  readonly isGone: () => boolean;
  /** Whether a stop was requested. */
  readonly isTerminating: () => boolean;
  /** Called if the actor does not know this pod or has bound it elsewhere. The local pod must be removed. */
  readonly onUnknown: () => void;
  /** Called when the actor has acknowledged the pod's removal. */
  readonly onFinished: () => void;
}

export class PodReporter {
  private readonly options: ReporterOptions;
  private readonly delivery: Delivery;
  private counter = 0;
  private hasChanged = true;
  private isStopped = false;
  private confirmTimer: Timer | undefined;

  constructor(options: ReporterOptions) {
    this.options = options;
    const { clock, limits } = options;
    this.delivery = new Delivery({ clock, limits, send: () => this.send() });
  }

  /** `settled` is true if no further change is expected soon. */
  changed(settled: boolean): void {
    this.hasChanged = true;
    this.delivery.changed(settled ? 0 : this.options.limits.coalesceMs);
  }

  retryNow(): void {
    this.delivery.retryNow();
  }

  /** Resends the status soon, since the pod may have been moved. Jitter spreads the reports of all nodes. */
  confirmSoon(): void {
    const { limits } = this.options;
    this.confirmIn(limits.reconnectSpreadMs * this.jitter());
  }

  stop(): void {
    this.isStopped = true;
    this.confirmTimer?.cancel();
    this.delivery.stop();
  }

  /** Jitter based on the pod's UID spreads the reports of a node's pods. */
  private confirmLater(): void {
    this.confirmIn(this.options.limits.confirmMs * (0.5 + this.jitter()));
  }

  private confirmIn(ms: number): void {
    this.confirmTimer?.cancel();
    if (this.isStopped) return;
    this.confirmTimer = backgroundOf(this.options.clock).after(ms, () => this.delivery.changed(0));
  }

  /** A fraction from 0 to 1 that is constant for each pod. */
  private jitter(): number {
    return (hashOf(this.options.pod.metadata.uid ?? '') % 1_000) / 1_000;
  }

  private async send(): Promise<void> {
    const { clock, client, node, pod, trace } = this.options;
    const { name, namespace = 'default', uid = '' } = pod.metadata;
    const gone = this.options.isGone();
    const status = this.options.status();
    if (!status && !gone) return;
    if (this.hasChanged) this.counter = Math.max(clock.now(), this.counter + 1);
    this.hasChanged = false;
    const report: NodeReported = {
      type: 'node.reported',
      node,
      uid,
      counter: this.counter,
      status: (status ?? {}) as Record<string, unknown>,
      gone,
      ending: this.options.isTerminating(),
    };
    try {
      const answer = (await client.sendEvent({ plural: 'pods', namespace, name }, report)) as ReportAnswer;
      if (answer?.counter !== undefined && answer.counter > report.counter) {
        // The computer's clock was set back, so the actor treated the report as stale.
        this.counter = answer.counter;
        this.changed(true);
        return;
      }
      if (gone) {
        this.options.onFinished();
        return;
      }
      this.confirmLater();
      if (answer?.unknown) this.options.onUnknown();
    } catch (error) {
      this.hasChanged = true;
      trace.log('debug', 'report not acknowledged', { pod: `${namespace}/${name}`, error: String(error) });
      throw error;
    }
  }
}
