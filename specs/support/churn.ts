// A workload that keeps creating and deleting pods during faults, and records which requests were acknowledged. Each
// request is retried until it gets a reply, so its outcome is always known.
import type { Client } from '../../messaging/client/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import { clock } from '../conformance/worlds.ts';
import { podOf } from './said.ts';

/** Serves the pod's name over HTTP, and exits immediately on SIGTERM. */
const SERVE = `hostname > /tmp/index.html; httpd -f -h /tmp -p 80 & trap 'kill $!' TERM; wait`;
/** A pod that is not running after this time is deleted anyway. */
const PATIENCE_MS = 3_000;

export interface ChurnOptions {
  /** Number of concurrent workers. Each has one pod at a time. */
  readonly users: number;
  /** Timeout for waiting on acknowledgements. */
  readonly hangMs: number;
}

export class Churn {
  /** UIDs, by name, of the pods whose creation was acknowledged and whose deletion has not been requested. */
  readonly living = new Map<string, string>();
  created = 0;
  deleted = 0;
  readonly #client: Client;
  readonly #options: ChurnOptions;
  #isOn = false;
  #working: Promise<unknown> = Promise.resolve();
  #made = 0;

  constructor(client: Client, options: ChurnOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Number of acknowledged requests. */
  get acknowledged(): number {
    return this.created + this.deleted;
  }

  /** Creates a pod that the workers do not delete. */
  async make(name: string): Promise<void> {
    const { metadata } = await this.#client.create(podOf(name, SERVE, { spec: { restartPolicy: 'Always' } }));
    this.living.set(name, metadata.uid!);
    this.created += 1;
  }

  begin(): void {
    this.#isOn = true;
    this.#working = Promise.all(Array.from({ length: this.#options.users }, () => this.#work()));
    // A failure is reported when the churn is stopped.
    this.#working.catch(() => {});
  }

  /** Stops the workers and resolves when all their requests are acknowledged. The remaining pods are kept. */
  async rest(): Promise<void> {
    this.#isOn = false;
    await this.#working;
  }

  /** Resolves after `count` more requests have been acknowledged. */
  async more(count: number): Promise<void> {
    const wanted = this.acknowledged + count;
    for (const until = clock.monotonic() + this.#options.hangMs; this.acknowledged < wanted; ) {
      if (clock.monotonic() > until)
        throw new Error(`${this.acknowledged} of ${wanted} requests acknowledged`);
      await clock.sleep(20);
    }
  }

  async #work(): Promise<void> {
    while (this.#isOn) {
      this.#made += 1;
      const name = `passer-${this.#made}`;
      await this.make(name);
      await this.#untilRuns(name);
      this.living.delete(name);
      await this.#client.delete('pods', name);
      this.deleted += 1;
    }
  }

  async #untilRuns(name: string): Promise<void> {
    const options = { withinMs: PATIENCE_MS, expected: 'running' };
    try {
      await this.#client.pod(name).until(({ status }) => status?.phase === 'Running', options);
    } catch (error) {
      if (!hasCode(error, 'TIMEOUT', 'UNAVAILABLE')) throw error;
    }
  }
}
