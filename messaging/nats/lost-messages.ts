// Asks a stream's leader how many bytes it has dropped as damaged.
//
// The server reports that only beside the list of all removed sequences, which it cannot page. So a long list is
// requested less often, and on a connection of its own, where it delays no heartbeat. A leaf node closes its
// connection for all its clients at a reply above `max_payload`, so no such list is requested through one.
import { tooManyRemoved } from '../buckets.ts';
import type { Link } from './link.ts';
import { openLink } from './open-link.ts';
import type { NatsOptions } from './options.ts';
import { StreamApi, type StreamInfo } from './stream-api.ts';

/** In sequences. The longest list takes about 20 MB, a third of the server's default `max_pending`. */
export const LIST_LIMITS = { short: 100_000, max: 2_000_000 };
/** How long the answer of one leader is reused, for each sequence in its list. */
const REUSE_MS = 3;
const LONG_LIST_MS = 60_000;
/** The rest of a reply is for the stream's settings and the lost sequences. */
const PAYLOAD_SHARE = 0.9;
const DETAILS = { deleted_details: true } as const;

export class LostMessages {
  readonly #link: Link;
  readonly #api: StreamApi;
  readonly #options: NatsOptions;
  readonly #stream: string;
  #maxRemoved = LIST_LIMITS.max;
  #failures = 0;
  #last: { readonly leader: string; readonly untilMs: number; readonly bytes: Promise<number> } | undefined;

  constructor(link: Link, api: StreamApi, options: NatsOptions, stream: string) {
    this.#link = link;
    this.#api = api;
    this.#options = options;
    this.#stream = stream;
  }

  /** Errors: {@link tooManyRemoved}, and those of {@link StreamApi}. */
  async bytes(): Promise<number> {
    const info = await this.#api.info(this.#stream);
    const removed = info.state.num_deleted ?? 0;
    const leader = this.#leaderOf(info);
    const maxRemoved = Math.min(this.#maxRemoved, this.#limitOfLeafNode(info));
    if (removed > maxRemoved) throw tooManyRemoved({ maxRemoved, leader });
    if (removed <= LIST_LIMITS.short)
      return (await this.#api.info(this.#stream, DETAILS)).state.lost?.bytes ?? 0;
    const nowMs = this.#link.clock.monotonic();
    if (this.#last?.leader !== leader || nowMs >= this.#last.untilMs)
      this.#last = { leader, untilMs: nowMs + removed * REUSE_MS, bytes: this.#withLongList(removed) };
    return this.#last.bytes;
  }

  async #withLongList(removed: number): Promise<number> {
    let link: Link | undefined;
    try {
      link = await openLink({ ...this.#options, name: `${this.#options.name} (losses)` });
      const info = await new StreamApi(link, LONG_LIST_MS).call(`STREAM.INFO.${this.#stream}`, DETAILS);
      this.#failures = 0;
      return (info as StreamInfo).state.lost?.bytes ?? 0;
    } catch (error) {
      this.#last = undefined;
      this.#failures += 1;
      // The server may have a lower `max_pending`, or the account no further connection.
      if (this.#failures > 1) this.#maxRemoved = Math.max(LIST_LIMITS.short, Math.floor(removed / 2));
      throw error;
    } finally {
      await link?.close();
    }
  }

  /** Changes when another server process leads the stream, as far as the servers show it. */
  #leaderOf({ cluster }: StreamInfo): string {
    if (cluster?.name) return `${cluster.leader} ${cluster.leader_since ?? ''}`;
    return this.#link.connection.info?.server_id ?? '';
  }

  #limitOfLeafNode({ domain, cluster, state }: StreamInfo): number {
    const own: { jetstream?: boolean; domain?: string; cluster?: string } = this.#link.connection.info ?? {};
    const isDirect = cluster?.name ? own.cluster === cluster.name : own.jetstream;
    if (isDirect && own.domain === domain) return Number.POSITIVE_INFINITY;
    return Math.floor((PAYLOAD_SHARE * this.#link.maxPayloadBytes) / `${state.last_seq},`.length);
  }
}
