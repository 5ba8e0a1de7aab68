// A workload that keeps creating and deleting pods during faults, and records which requests were acknowledged. Each
// request is retried until it gets a reply, so its outcome is always known.
import type { Client } from '../../client/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import { clock } from '../conformance/worlds.ts';
import { scriptPod } from './script-pod.ts';

/** Serves the pod's name over HTTP, and exits immediately on SIGTERM. */
const SERVE = `hostname > /tmp/index.html; httpd -f -h /tmp -p 80 & trap 'kill $!' TERM; wait`;
/** A pod that is not running after this time is deleted anyway. */
const START_TIMEOUT_MS = 3_000;

export interface ChurnOptions {
  /** Number of concurrent workers. Each has one pod at a time. */
  readonly users: number;
  /** Timeout for waiting on acknowledgements. */
  readonly hangMs: number;
}

export class Churn {
  /** UIDs, by name, of the pods whose creation was acknowledged and whose deletion has not been requested. */
  readonly expectedPods = new Map<string, string>();
  created = 0;
  deleted = 0;
  readonly #client: Client;
  readonly #options: ChurnOptions;
  #isRunning = false;
  #working: Promise<unknown> = Promise.resolve();
  #sequence = 0;

  constructor(client: Client, options: ChurnOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Number of acknowledged requests. */
  get acknowledged(): number {
    return this.created + this.deleted;
  }

  /** Creates a pod that the workers do not delete. */
  async createPod(name: string): Promise<void> {
    const { metadata } = await this.#client.create(
      scriptPod(name, SERVE, { spec: { restartPolicy: 'Always' } }),
    );
    this.expectedPods.set(name, metadata.uid!);
    this.created += 1;
  }

  start(): void {
    this.#isRunning = true;
    this.#working = Promise.all(Array.from({ length: this.#options.users }, () => this.#work()));
    // A failure is reported when the churn is stopped.
    this.#working.catch(() => {});
  }

  /** Stops the workers and resolves when all their requests are acknowledged. The remaining pods are kept. */
  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#working;
  }

  /** Resolves after `count` more requests have been acknowledged. */
  async awaitAcknowledged(count: number): Promise<void> {
    const wanted = this.acknowledged + count;
    for (const until = clock.monotonic() + this.#options.hangMs; this.acknowledged < wanted; ) {
      if (clock.monotonic() > until)
        throw new Error(`${this.acknowledged} of ${wanted} requests acknowledged`);
      await clock.sleep(20);
    }
  }

  async #work(): Promise<void> {
    while (this.#isRunning) {
      this.#sequence += 1;
      const name = `passer-${this.#sequence}`;
      await this.createPod(name);
      await this.#untilRunning(name);
      this.expectedPods.delete(name);
      await this.#client.delete('pods', name);
      this.deleted += 1;
    }
  }

  async #untilRunning(name: string): Promise<void> {
    const options = { withinMs: START_TIMEOUT_MS, expected: 'running' };
    try {
      await this.#client.pod(name).until(({ status }) => status?.phase === 'Running', options);
    } catch (error) {
      if (!hasCode(error, 'TIMEOUT', 'UNAVAILABLE')) throw error;
    }
  }
}
