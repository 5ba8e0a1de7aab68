// Replaces an in-memory stream that cannot elect a leader (decision 5).
//
// A server that restarts loses its replica of an in-memory stream, and its vote then counts only if every server votes.
// So the stream can stay without a leader although the servers have a quorum. It holds nothing that must survive, so it
// is deleted and created again. If NATS cannot place all replicas then, the stream has one fewer until it can.
import { hasCode } from '../../schemas/errors.ts';
import type { Clock, Trace } from '../ports.ts';
import { isJetStreamError, JS_ERROR } from './jetstream-errors.ts';
import type { StreamApi, StreamConfig, StreamInfo } from './stream-api.ts';

const CHECK_INTERVAL_MS = 2_000;
/** Two of the longest elections. Checks are counted, so time during which this process was paused does not count. */
const LEADERLESS_CHECKS = 10;
/** Stream metadata, so that any host can restore the missing replica. */
const DESIRED_REPLICAS = 'troupe.desired-replicas';

export interface LeaderlessRecoveryOptions {
  readonly api: Pick<StreamApi, 'info' | 'account' | 'remove' | 'update'>;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly closing: AbortSignal;
}

function isLeaderless({ config, cluster }: StreamInfo): boolean {
  return config.num_replicas > 1 && !cluster?.leader;
}

export function needsRecovery(info: StreamInfo): boolean {
  return isLeaderless(info) || withAllReplicas(info.config) !== info.config;
}

export function withOneReplicaFewer(config: StreamConfig): StreamConfig {
  const metadata = { ...config.metadata, [DESIRED_REPLICAS]: String(config.num_replicas) };
  return { ...config, num_replicas: config.num_replicas - 1, metadata };
}

/** Reverts {@link withOneReplicaFewer}, and returns any other configuration as it is. */
export function withAllReplicas(config: StreamConfig): StreamConfig {
  const { [DESIRED_REPLICAS]: desired, ...metadata } = config.metadata ?? {};
  const replicas = config.num_replicas + 1;
  return desired === String(replicas) ? { ...config, num_replicas: replicas, metadata } : config;
}

export class LeaderlessRecovery {
  readonly #options: LeaderlessRecoveryOptions;
  readonly #monitored = new Set<string>();

  constructor(options: LeaderlessRecoveryOptions) {
    this.#options = options;
  }

  /** Monitors an in-memory stream until it has a leader and all its replicas. Calls `recreate` if it is missing. */
  monitor(stream: string, recreate: () => Promise<unknown>): void {
    if (this.#monitored.has(stream)) return;
    this.#monitored.add(stream);
    void this.#untilHealthy(stream, recreate).finally(() => this.#monitored.delete(stream));
  }

  async #untilHealthy(stream: string, recreate: () => Promise<unknown>): Promise<void> {
    const { api, clock, trace, closing } = this.#options;
    let created: string | undefined;
    let checks = 0;
    // Not retry(): it is a periodic check, which counts consecutive results.
    for (;;) {
      await clock.sleep(CHECK_INTERVAL_MS, closing);
      if (closing.aborted) return;
      // Only the leader of the meta group answers this, which shows that the servers have a quorum.
      const hasQuorum = await api.account().then(Boolean, () => false);
      if (!hasQuorum) checks = 0;
      try {
        const info = await api.info(stream);
        if (!needsRecovery(info)) return;
        if (!isLeaderless(info)) {
          checks = 0;
          await api.update(withAllReplicas(info.config));
          continue;
        }
        // Another host may have replaced the stream already.
        if (info.created !== created) checks = 0;
        created = info.created;
        if (hasQuorum) checks += 1;
        if (checks < LEADERLESS_CHECKS) continue;
        checks = 0;
        trace.log('warn', 'deleting an in-memory stream that cannot elect a leader', { stream });
        await api.remove(stream);
      } catch (error) {
        // Any other failure says nothing about the stream, so the next check tries again.
        if (!isJetStreamError(error, JS_ERROR.streamNotFound)) continue;
      }
      try {
        await recreate();
      } catch (error) {
        // The bucket was destroyed. After any other error, the next check finds the stream missing.
        if (hasCode(error, 'NOT_FOUND')) return;
        if (hasCode(error, 'FORBIDDEN'))
          trace.log('warn', 'cannot re-create an in-memory stream', { stream, message: error.message });
      }
    }
  }
}
