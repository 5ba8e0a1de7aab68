// Gives a pod a condition while its CPU limit holds back one of its containers. Nothing is read while no container has
// such a limit.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { CgroupCounters } from '../../../../schemas/usage.ts';
import type { PodMeter } from '../../ports/metrics.ts';
import { CPU_PERIOD_MICROS, containerCgroupLimits } from '../pod/cgroup-limits.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import { cgroupOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import type { NodeScope } from '../scope.ts';

const CHECK_MS = 10_000;
/** A container must be throttled in this many intervals in a row, so that a busy start does not count. */
const INTERVALS = 2;
/** The shares of an interval's periods that begin and that keep the condition. The gap saves writes of the status. */
const BEGINS_AT = 0.5;
const LASTS_AT = 0.25;
/** It ends after this many intervals below that share, so that a pause in the load does not end it. */
const CALM_INTERVALS = 3;
/** Each new figure is a write of the pod's status. */
const FIGURE_KEPT_MS = 60_000;
const FIGURE_STEP = 20;

interface Sample extends Pick<CgroupCounters, 'periods' | 'throttledPeriods'> {
  readonly at: number;
  /** The latest intervals in a row that speak against its state. */
  readonly intervals: number;
  /** Set while it counts as throttled: the percentage of its periods, and when that was measured. */
  readonly figure?: { readonly percent: number; readonly at: number };
}

export class ThrottlingMonitor {
  private readonly node: NodeScope;
  private readonly podWorkers: PodWorkers;
  private readonly meter: PodMeter;
  /** By container ID. */
  private samples = new Map<string, Sample>();

  constructor(node: NodeScope, podWorkers: PodWorkers, meter: PodMeter) {
    this.node = node;
    this.podWorkers = podWorkers;
    this.meter = meter;
  }

  async run(): Promise<void> {
    const { clock, signal, trace } = this.node;
    while (!signal.aborted) {
      await this.check().catch((error: unknown) =>
        trace.log('warn', "failed to read containers' CPU throttling", { error: String(error) }),
      );
      await backgroundOf(clock).sleep(CHECK_MS, signal);
    }
  }

  async check(): Promise<void> {
    const pods = [...this.podWorkers.workers()]
      .map((worker) => ({ worker, limited: limitedContainers(worker) }))
      .filter(({ worker, limited }) => limited.length > 0 || worker.throttling);
    const readings = await this.meter(
      pods.map(({ worker, limited }) => ({
        cgroup: cgroupOf(this.node, worker.uid),
        containerIds: limited.map(({ id }) => id),
        networkPid: undefined,
      })),
    );
    const at = this.node.clock.monotonic();
    const samples = new Map<string, Sample>();
    for (const [index, { worker, limited }] of pods.entries()) {
      let message: string | undefined;
      for (const { name, id } of limited) {
        const counters = readings[index]?.containers.get(id);
        if (!counters) continue;
        const sample = nextSample(this.samples.get(id), counters, at);
        samples.set(id, sample);
        if (sample.figure)
          message ??= `container ${name}: it is throttled in ${sample.figure.percent}% of its periods`;
      }
      if (message === worker.throttling) continue;
      worker.throttling = message;
      worker.changed();
    }
    this.samples = samples;
  }
}

function limitedContainers(worker: PodWorker): { name: string; id: string }[] {
  return [...worker.containers].flatMap(({ name, runSpec }) => {
    const id = worker.runningContainerId(name);
    return id && (containerCgroupLimits(runSpec, 0).cpuQuotaMicros ?? 0) > 0 ? { name, id } : [];
  });
}

function nextSample(
  last: Sample | undefined,
  { periods, throttledPeriods }: CgroupCounters,
  at: number,
): Sample {
  const counts = { at, periods, throttledPeriods };
  if (!last) return { ...counts, intervals: 0 };
  const throttled = throttledPeriods - last.throttledPeriods;
  // The kernel counts no period while a container is idle, so its own ratio is also high for one short burst.
  const elapsed = ((at - last.at) * 1_000) / CPU_PERIOD_MICROS;
  const { figure } = last;
  const isThrottled = throttled > elapsed * (figure ? LASTS_AT : BEGINS_AT);
  const intervals = isThrottled === (figure !== undefined) ? 0 : last.intervals + 1;
  if (!isThrottled)
    return intervals < CALM_INTERVALS ? { ...counts, intervals, figure } : { ...counts, intervals: 0 };
  if (!figure && intervals < INTERVALS) return { ...counts, intervals };
  const percent = Math.round((100 * throttled) / (periods - last.periods));
  const isKept =
    figure && (at - figure.at < FIGURE_KEPT_MS || Math.abs(percent - figure.percent) < FIGURE_STEP);
  return { ...counts, intervals: 0, figure: isKept ? figure : { percent, at } };
}
