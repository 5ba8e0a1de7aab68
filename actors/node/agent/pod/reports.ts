// Reports one pod's observed status to its actor: the whole status with a counter that only grows, until it is
// acknowledged. What changes within one turn is one report; a quick start is one report, too. Now and then what is
// known already is told again, with the counter it had: that costs no write and shows whether the pod still belongs
// here.
import { hashOf } from '../../../../messaging/identity.ts';
import type { Clock, Timer, Trace } from '../../../../messaging/ports.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodStatus } from '../../../../schemas/pod/pod-status.ts';
import type { NodeReported, ReportAnswer } from '../../../../schemas/protocols/node.ts';
import { Delivery } from '../api/delivery.ts';
import type { Wire } from '../api/wire.ts';
import type { AgentLimits } from '../limits.ts';

export interface ReporterOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: AgentLimits;
  readonly wire: Wire;
  readonly node: string;
  readonly pod: Pod;
  /** Undefined when nobody remembers what became of it: then only its end is told. */
  readonly status: () => PodStatus | undefined;
  readonly isGone: () => boolean;
  /** It has been ordered to end. */
  readonly isEnding: () => boolean;
  /** The actor does not know this pod, or not here: what is here of it has to go. */
  readonly onUnknown: () => void;
  /** The actor knows that nothing is left. */
  readonly onFinished: () => void;
}

export class PodReporter {
  private readonly options: ReporterOptions;
  private readonly delivery: Delivery;
  private counter = 0;
  private isNews = true;
  private isStopped = false;
  private confirming: Timer | undefined;

  constructor(options: ReporterOptions) {
    this.options = options;
    const { clock, limits } = options;
    this.delivery = new Delivery({ clock, limits, send: () => this.send() });
  }

  /** `settled`: nothing more is expected soon. */
  changed(settled: boolean): void {
    this.isNews = true;
    this.delivery.changed(settled ? 0 : this.options.limits.coalesceMs);
  }

  hurry(): void {
    this.delivery.hurry();
  }

  /** The pod may have been given away meanwhile: asks soon, spread over time like the pods of all nodes. */
  confirmSoon(): void {
    const { limits } = this.options;
    this.confirmIn(limits.reconnectSpreadMs * this.share());
  }

  stop(): void {
    this.isStopped = true;
    this.confirming?.cancel();
    this.delivery.stop();
  }

  /** Spread over time by the pod's uid, so that the pods of a node do not all speak at once. */
  private confirmLater(): void {
    this.confirmIn(this.options.limits.confirmMs * (0.5 + this.share()));
  }

  private confirmIn(ms: number): void {
    this.confirming?.cancel();
    if (this.isStopped) return;
    this.confirming = this.options.clock.after(ms, () => this.delivery.changed(0));
  }

  /** Of a spread, from 0 to 1: always the same for one pod. */
  private share(): number {
    return (hashOf(this.options.pod.metadata.uid ?? '') % 1_000) / 1_000;
  }

  private async send(): Promise<void> {
    const { clock, wire, node, pod, trace } = this.options;
    const { name, namespace = 'default', uid = '' } = pod.metadata;
    const gone = this.options.isGone();
    const status = this.options.status();
    if (!status && !gone) return;
    if (this.isNews) this.counter = Math.max(clock.now(), this.counter + 1);
    this.isNews = false;
    const report: NodeReported = {
      type: 'node.reported',
      node,
      uid,
      counter: this.counter,
      status: (status ?? {}) as Record<string, unknown>,
      gone,
      ending: this.options.isEnding(),
    };
    try {
      const answer = (await wire.tell({ plural: 'pods', namespace, name }, report)) as ReportAnswer;
      if (answer?.counter !== undefined && answer.counter > report.counter) {
        // This machine's clock was set back: the report was taken for an old one.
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
      this.isNews = true;
      trace.log('debug', 'report not acknowledged', { pod: `${namespace}/${name}`, error: String(error) });
      throw error;
    }
  }
}
