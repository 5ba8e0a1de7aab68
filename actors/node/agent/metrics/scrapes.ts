// Answers the requests to a node's metrics port. It serves kubelet's metrics and summary, and takes no command. A host
// decides whether a caller's token may read them, so the node needs no keys and no roles.
import { asTroupeError } from '../../../../messaging/envelope.ts';
import type { Clock, Trace } from '../../../../messaging/ports.ts';
import { exponential, retryUntilAborted } from '../../../../messaging/retry.ts';
import { render } from '../../../../messaging/telemetry/exposition.ts';
import { type Family, METRICS_TYPE } from '../../../../messaging/telemetry/metrics.ts';
import { busyError, hasCode, TroupeError } from '../../../../schemas/errors.ts';
import type { Node } from '../../../../schemas/node.ts';
import type { ScrapeAccess } from '../../../../schemas/protocols/scrape.ts';
import type { CountersRequest, NodeCounters } from '../../../../schemas/usage.ts';
import type { MetricsServer, ScrapeRequest, ScrapeResponse } from '../../ports/metrics.ts';
import { STATISTICS, type StatisticsSource } from './statistics.ts';

export const SCRAPE_LIMITS = {
  /** The authorized requests whose response is not sent yet. */
  concurrent: 16,
  /** The tokens that hosts are checking. */
  checks: 64,
  /** How long a permission is reused, as kubelet does with a token. A refusal is not reused. */
  allowedMs: 120_000,
  /** The reused permissions. The server's limit on headers bounds each token. */
  allowed: 128,
};
const LISTEN_DELAY = exponential(1_000, 300_000);
const TEXT = 'text/plain; charset=utf-8';
const PATHS = ['metrics', ...Object.keys(STATISTICS)];

export interface ScrapeOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signal: AbortSignal;
  /** Errors: `UNAUTHORIZED`, `FORBIDDEN`, and those of a request to a host. */
  readonly checkAccess: (access: ScrapeAccess) => Promise<unknown>;
  readonly node: () => Node;
  /** Records an Event of the node. */
  readonly recordWarning: (reason: string, message: string) => void;
  readonly agentFamilies: () => Promise<Family[]>;
  readonly counters: (request: CountersRequest) => Promise<NodeCounters>;
}

/** Resolves to the port once it is open, or to undefined if the agent stops first. Pods do not wait for it. */
export async function serveScrapes(
  server: MetricsServer,
  options: ScrapeOptions,
): Promise<number | undefined> {
  const { clock, trace, signal } = options;
  const scrapes = new Scrapes(options);
  const onRetry = (error: unknown) =>
    trace.log('error', 'cannot open the metrics port', { error: String(error) });
  const port = await retryUntilAborted({ clock, delayMs: LISTEN_DELAY, onRetry }, signal, () =>
    server.listen((request) => scrapes.handle(request), signal),
  );
  if (port !== undefined && port !== server.port) {
    const message = `The metrics port ${server.port} is in use: using ${port}`;
    options.recordWarning('MetricsPortInUse', message);
    trace.log('warn', message);
  }
  return port;
}

class Scrapes {
  private readonly options: ScrapeOptions;
  /** The monotonic time until which a permission holds, by its subresource and token. The oldest is first. */
  private readonly allowed = new Map<string, number>();
  private active = 0;
  private checks = 0;

  constructor(options: ScrapeOptions) {
    this.options = options;
  }

  async handle({ method, path: given, token, ended }: ScrapeRequest): Promise<ScrapeResponse> {
    const path = given.replace(/^\/|\/$/g, '');
    if (!PATHS.includes(path)) return failure(404, `this port serves only /${PATHS.join(', /')}`);
    if (method !== 'GET') return failure(405, 'this port serves only GET');
    if (token === undefined) return failure(401, 'a bearer token is required');
    try {
      await this.authorize({ token, subresource: path.startsWith('stats/') ? 'stats' : 'metrics' });
      this.admit(ended);
      return { status: 200, ...(await this.read(path)) };
    } catch (cause) {
      const { code = 500, message = '' } = asTroupeError(cause).toStatus();
      return failure(code, message);
    }
  }

  private async authorize(access: ScrapeAccess): Promise<void> {
    const { clock, checkAccess } = this.options;
    const key = `${access.subresource} ${access.token}`;
    const askedAt = clock.monotonic();
    if (askedAt < (this.allowed.get(key) ?? Number.NEGATIVE_INFINITY)) return;
    this.allowed.delete(key);
    if (this.checks >= SCRAPE_LIMITS.checks) throw busyError('the node has too many tokens to check');
    this.checks += 1;
    try {
      await checkAccess(access);
    } catch (cause) {
      if (!hasCode(cause, 'UNAVAILABLE', 'TIMEOUT')) throw cause;
      throw new TroupeError('UNAVAILABLE', 'no host can check the token', { cause });
    } finally {
      this.checks -= 1;
    }
    this.allowed.set(key, askedAt + SCRAPE_LIMITS.allowedMs);
    if (this.allowed.size > SCRAPE_LIMITS.allowed) this.allowed.delete(this.allowed.keys().next().value!);
  }

  private admit(ended: AbortSignal): void {
    if (ended.aborted) throw new TroupeError('TIMEOUT', 'the caller has left');
    if (this.active >= SCRAPE_LIMITS.concurrent) throw busyError('the node has too many scrapes in progress');
    this.active += 1;
    ended.addEventListener('abort', () => {
      this.active -= 1;
    });
  }

  private async read(path: string): Promise<Omit<ScrapeResponse, 'status'>> {
    const { node, counters, agentFamilies } = this.options;
    if (path === 'metrics') return { type: METRICS_TYPE, parts: [render(await agentFamilies())] };
    const source: StatisticsSource = { node: node(), counters };
    return STATISTICS[path]!(source);
  }
}

function failure(status: number, message: string): ScrapeResponse {
  return { status, type: TEXT, parts: [`${message}\n`] };
}
