// The ports behind kubelet's metrics: the kernel's counters of pods, and the server that scrapers connect to. Their
// adapters are in drivers/metrics. A simulated node has neither.
import type { CgroupCounters, InterfaceCounters } from '../../../schemas/usage.ts';

export interface MeteredPod {
  readonly cgroup: string;
  readonly containerIds: readonly string[];
  /** A process in the pod's own network namespace. */
  readonly networkPid: number | undefined;
}

export interface PodReading {
  /** By ID. A container is absent if it has exited, or runs in a sandbox with its own kernel. */
  readonly containers: ReadonlyMap<string, CgroupCounters>;
  readonly interfaces: InterfaceCounters[] | undefined;
}

/** Reads the kernel's counters without the container runtime. Returns one reading for each pod, in order. */
export type PodMeter = (pods: readonly MeteredPod[]) => Promise<PodReading[]>;

export interface ScrapeRequest {
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  readonly token: string | undefined;
  /** Aborted when the response is sent, or its connection is closed. */
  readonly ended: AbortSignal;
}

export interface ScrapeResponse {
  readonly status: number;
  readonly type: string;
  /** The server lets other work run between two parts. */
  readonly parts: Iterable<string>;
}

export interface MetricsServer {
  /** The preferred port. */
  readonly port: number;
  /**
   * Serves HTTPS until `signal` is aborted, and resolves to the port. `handle` must not reject. Errors: `SETUP` if no
   * port can be opened.
   */
  listen(handle: (request: ScrapeRequest) => Promise<ScrapeResponse>, signal: AbortSignal): Promise<number>;
}
