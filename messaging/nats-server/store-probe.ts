// Checks whether the store of a private nats-server still works, over a connection of its own. After a full disk the
// process keeps running, but JetStream is disabled or a stream rejects every write until the server is restarted.
import { encode } from '../envelope.ts';
import { connectNats } from '../nats/index.ts';
import type { Login } from '../nats/options.ts';
import type { Clock } from '../ports.ts';
import { silentTrace, systemRandom } from '../system/index.ts';
import type { Credentials } from './configuration.ts';

const PROBE_INTERVAL_MS = 5_000;
/** It doubles with each failed probe, so a server that answers within 24 s is slow and is not restarted. */
const FIRST_TIMEOUT_MS = 3_000;
const MAX_FAILED_PROBES = 4;
const INFO = '$JS.API.INFO';
const HEALTH = '$SYS.REQ.SERVER.PING.HEALTHZ';

export interface ProbedServer {
  readonly url: string;
  readonly credentials: Credentials;
  /** A user of the system account. Without one, the write error of a stream is not seen. */
  readonly system?: Login;
}

interface Reply {
  readonly error?: unknown;
  readonly data?: { readonly error?: string };
}

export class StoreProbe {
  readonly #clock: Clock;
  #nextProbeAtMs: number;
  #failures = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#nextProbeAtMs = clock.monotonic() + PROBE_INTERVAL_MS;
  }

  /** Probes the store if a probe is due. Returns true after a reported write error or too many failed probes. */
  async isDead(server: ProbedServer, replica?: string): Promise<boolean> {
    if (this.#clock.monotonic() < this.#nextProbeAtMs) return false;
    if (replica !== undefined) return this.#isReplicaDead(server, replica);
    const [info, health] = await Promise.all([
      this.#request(server, INFO),
      server.system && this.#request(server, HEALTH, server.system),
    ]);
    this.#failures = info && !info.error ? 0 : this.#failures + 1;
    this.#nextProbeAtMs = this.#clock.monotonic() + PROBE_INTERVAL_MS;
    return this.#failures >= MAX_FAILED_PROBES || /write error/.test(health?.data?.error ?? '');
  }

  /** JetStream's API also fails without a quorum, which a restart does not help. So only the named server is asked. */
  async #isReplicaDead(server: ProbedServer, name: string): Promise<boolean> {
    const health = await this.#request(server, HEALTH, server.system, { server_name: name });
    const error = health?.data?.error ?? '';
    this.#failures = health && !/not enabled/i.test(error) ? 0 : this.#failures + 1;
    this.#nextProbeAtMs = this.#clock.monotonic() + PROBE_INTERVAL_MS;
    return this.#failures >= MAX_FAILED_PROBES || /write error/.test(error);
  }

  /** Resolves to undefined if there is no reply. */
  async #request(
    { url, credentials }: ProbedServer,
    subject: string,
    login?: Login,
    body?: object,
  ): Promise<Reply | undefined> {
    const options = { servers: url, name: 'supervisor', random: systemRandom(), trace: silentTrace };
    const timeoutMs = FIRST_TIMEOUT_MS * 2 ** this.#failures;
    try {
      const nats = await connectNats({
        ...options,
        ...credentials,
        ...login,
        clock: this.#clock,
        connectTimeoutMs: timeoutMs,
      });
      try {
        const { data } = await nats.bus.request(subject, body ? encode(body) : new Uint8Array(0), {
          timeoutMs,
        });
        return JSON.parse(new TextDecoder().decode(data)) as Reply;
      } finally {
        await nats.close();
      }
    } catch {
      return undefined;
    }
  }
}
