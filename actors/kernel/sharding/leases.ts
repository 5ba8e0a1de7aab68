// Who holds which shard, in the leases bucket. A claim names a host and its incarnation and is as good as that host's
// heartbeat (hosts.ts), so that claims need no renewal of their own and are written only when a shard changes hands.
// A claim may be wrong for a moment: correctness never depends on it, only the compare-and-set of records does (see
// activation.ts).

import { decode, encode } from '../../../messaging/envelope.ts';
import type { Bucket, Clock, Entry, Trace } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Hosts } from './hosts.ts';

export interface Claim {
  /** Empty when its last holder gave it back. */
  readonly host: string;
  readonly incarnation: string;
  /** Given back with nothing under way: the next holder need not ask again for what its actors want. */
  readonly finished?: boolean;
  readonly revision: number;
}

export interface LeasesOptions {
  readonly bucket: Bucket;
  /** A user's kind has its own set of shards. */
  readonly hostedKind?: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly host: string;
  readonly incarnation: string;
  readonly hosts: Hosts;
  readonly onChange: () => void;
}

const FIRST_RETRY_MS = 50;
const MOST_RETRY_MS = 2_000;

export class Leases {
  readonly claims = new Map<number, Claim>();
  /** Revision of the bucket when this host first knew all of it: grows with each claim that anybody makes. */
  since: number | undefined;
  private readonly options: LeasesOptions;
  private readonly stopping = new AbortController();
  private current = false;

  constructor(options: LeasesOptions) {
    this.options = options;
  }

  /** False while it is not known who has claimed what. */
  get isCurrent(): boolean {
    return this.current;
  }

  /** Resolves when what there is has been read. */
  start(): Promise<void> {
    return new Promise<void>((resolve, reject) => void this.follow(resolve, reject));
  }

  stop(): void {
    this.stopping.abort();
  }

  /** True when the holder of a claim may still act on it. */
  isHeld({ host, incarnation }: Claim): boolean {
    return host !== '' && this.options.hosts.isAlive(host, incarnation);
  }

  isMine(claim: Claim | undefined): boolean {
    const { host, incarnation } = this.options;
    return claim?.host === host && claim.incarnation === incarnation;
  }

  /** Claims a shard; resolves to false when somebody else was faster, or it is not known. */
  claim(shard: number): Promise<boolean> {
    const { host, incarnation } = this.options;
    return this.write(shard, { host, incarnation });
  }

  /** Gives a claim back. */
  giveBack(shard: number, finished: boolean): Promise<boolean> {
    return this.write(shard, { host: '', incarnation: this.options.incarnation, finished });
  }

  private async write(shard: number, value: Omit<Claim, 'revision'>): Promise<boolean> {
    const expected = this.claims.get(shard)?.revision ?? 0;
    try {
      const revision = await this.options.bucket.update(`${this.family}.${shard}`, encode(value), expected);
      this.note(shard, { ...value, revision });
      return true;
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION', 'UNSURE', 'UNAVAILABLE', 'TIMEOUT')) throw error;
      if (error.code === 'STALE_REVISION') await this.look(shard, expected);
      return false;
    }
  }

  /**
   * Asks the store's leader for what it has instead of what it refused: a watch is told by another server, which may
   * never hear of it. That may be older: servers that were alone can lose what is kept in memory.
   */
  private async look(shard: number, refused: number): Promise<void> {
    try {
      const entry = await this.options.bucket.get(`${this.family}.${shard}`);
      // Unless something newer has been told meanwhile.
      if (this.claims.get(shard)?.revision === refused) this.claims.delete(shard);
      if (entry) this.takeSafely(entry);
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
    }
  }

  private async follow(onCurrent: () => void, onDenied: (error: Error) => void): Promise<void> {
    const { bucket, clock, trace } = this.options;
    const { signal } = this.stopping;
    for (let failures = 0; !signal.aborted; failures += 1) {
      try {
        this.current = false;
        this.claims.clear();
        for await (const event of bucket.watch({ signal })) {
          failures = 0;
          if (event.type === 'entry') this.takeSafely(event.entry);
          else {
            this.current = true;
            this.since ??= event.revision;
            onCurrent();
          }
          this.options.onChange();
        }
      } catch (error) {
        if (hasCode(error, 'FORBIDDEN')) onDenied(error);
        trace.log('warn', 'the lease watch closed', { message: String(error) });
      }
      if (!signal.aborted) await clock.sleep(backOff(failures, FIRST_RETRY_MS, MOST_RETRY_MS), signal);
    }
    onCurrent();
  }

  /** Anybody can write into the bucket: what is no lease says nothing. */
  private takeSafely(entry: Entry): void {
    try {
      this.take(entry);
    } catch (error) {
      this.options.trace.log('error', 'ignoring an invalid lease', {
        key: entry.key,
        message: String(error),
      });
    }
  }

  private take(entry: Entry): void {
    const [family, token = ''] = entry.key.split('.');
    if (family !== this.family) return;
    // A key that somebody removed is a claim of nobody.
    const value = (entry.operation === 'put' ? decode(entry.value) : undefined) as Partial<Claim> | undefined;
    const text = (given: unknown) => (typeof given === 'string' ? given : '');
    this.note(Number(token), {
      host: text(value?.host),
      incarnation: text(value?.incarnation),
      finished: value?.finished === true,
      revision: entry.revision,
    });
  }

  private get family(): string {
    return this.options.hostedKind ?? 'shards';
  }

  private note(shard: number, claim: Claim): void {
    const known = this.claims.get(shard);
    if (!known || claim.revision > known.revision) this.claims.set(shard, claim);
  }
}
