// Keeps room on the disk for Troupe's own store. While less than the reserve is free, it pauses the users' streams that
// have a replica on this server, and answers their publishers with an error. Kept image layers are deleted first,
// because they can be imported again.
//
// An account quota cannot do this. Streams that feed actors share the store's account, and a quota also counts each
// `max_bytes` in full, so nats-server would refuse streams that use little space.

import { type DiskSpace, reserveBytes } from '../../messaging/nats-server/disk-space.ts';
import { describePause, pausedBy, pausedSubjects, resumedSubjects } from '../../messaging/paused-subjects.ts';
import { imageStreamOf, subjectsOf } from '../../messaging/subjects.ts';
import { peerId } from '../members/replication.ts';
import { describeStream, isUserStream, StoreAccounts, type StoredStream } from './inventory.ts';
import type { PrivateStore } from './maintenance.ts';

const MIB = 2 ** 20;
/** Streams are resumed at this multiple of the reserve, so that they do not change with every message. */
const RESUME_FACTOR = 1.125;
/** The disk is measured again before publishers at this speed can reach the reserve. */
const BYTES_PER_MS = MIB;
const MIN_SAMPLE_MS = 10;
/** The period of the rounds while space is short, or a stream is paused. */
const ROUND_MS = 1_000;
/** A restore, or a member that has left, can leave a paused stream behind. */
const IDLE_ROUND_MS = 30_000;
/** Errors are expected during an election, and are logged only if they last longer. */
const ELECTION_MS = 15_000;

export interface DiskGuardOptions {
  readonly store: PrivateStore;
  readonly server: { readonly name: string; readonly url: string };
  readonly measure: () => DiskSpace;
  readonly log: (line: string) => void;
}

export class DiskGuard implements AsyncDisposable {
  readonly #options: DiskGuardOptions;
  readonly #id: string;
  readonly #stopping = new AbortController();
  /** For each stream that this guard has paused: ends the replies to its publishers. */
  readonly #refusals = new Map<string, () => Promise<void>>();
  readonly #done: Promise<void>;
  #accounts: StoreAccounts | undefined;
  #isFull = false;
  /** As of the last round. Publishing does not change it. */
  #reserve = 0;
  #lastRound = { nextAtMs: Number.NEGATIVE_INFINITY, freeBytes: 0 };
  #problem: { readonly sinceMs: number; logged?: string } | undefined;

  constructor(options: DiskGuardOptions) {
    this.#options = options;
    this.#id = peerId(options.server.name);
    this.#done = this.#run();
  }

  /** Paused streams stay paused. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    await this.#disconnect();
    await this.#done;
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    // Not retry(): the free space decides the delay.
    while (!signal.aborted) {
      const delayMs = await this.#sample().catch(async (error: Error) => {
        this.#report(error);
        await this.#disconnect();
        return ROUND_MS;
      });
      await this.#options.store.clock.sleep(delayMs, signal);
    }
    await this.#disconnect();
  }

  /** Resolves to the time until the next sample. */
  async #sample(): Promise<number> {
    const { clock } = this.#options.store;
    const { freeBytes } = this.#options.measure();
    const hasChanged = this.#isShort(freeBytes) !== this.#isFull;
    const leftMs = () => (this.#isFull ? freeBytes / 2 : freeBytes - this.#reserve) / BYTES_PER_MS;
    // A stream may have been created since the last round.
    const isFilling = this.#isFull && freeBytes < this.#lastRound.freeBytes - MIB;
    if (!hasChanged && !isFilling && clock.monotonic() < this.#lastRound.nextAtMs)
      return Math.min(ROUND_MS, Math.max(MIN_SAMPLE_MS, leftMs()));
    this.#lastRound = { nextAtMs: clock.monotonic(), freeBytes };
    const isAlert = (await this.#round()) || leftMs() < ROUND_MS;
    this.#lastRound.nextAtMs = clock.monotonic() + (isAlert ? ROUND_MS : IDLE_ROUND_MS);
    // Connecting takes longer than pausing, so the connections stay open while space is short.
    if (isAlert) await Promise.all([this.#accounts?.admin('Application'), this.#accounts?.admin('Cluster')]);
    else await this.#disconnect();
    return 0;
  }

  #isShort(freeBytes: number): boolean {
    return freeBytes < this.#reserve * (this.#isFull ? RESUME_FACTOR : 1);
  }

  /** Resolves to true if any stream was paused. */
  async #round(): Promise<boolean> {
    const { store, server, measure } = this.#options;
    this.#accounts ??= new StoreAccounts(store, [server.url]);
    const accounts = this.#accounts;
    const stored = (await accounts.streamsOn(server.name)).filter((one) =>
      canFillDisk(one, this.#options.store.cluster),
    );
    const usedBytes = stored.reduce((sum, { state }) => sum + state.bytes, 0);
    let space = measure();
    this.#reserve = reserveBytes(space, usedBytes);
    if (this.#isShort(space.freeBytes) && (await this.#deleteArchives(accounts, stored))) space = measure();
    this.#isFull = this.#isShort(space.freeBytes);
    const streams = stored.filter(({ config }) => config.subjects?.length && !config.sealed);
    const paused = streams.filter(({ config }) => pausedBy(config.subjects));
    const own = paused.filter((stream) => this.#isResponsibleFor(stream));
    // The replies end first, so that no publisher is refused for a message that was stored.
    await this.#endRefusals(this.#isFull ? own : []);
    const results = await Promise.allSettled(
      this.#isFull
        ? streams
            .filter((one) => own.includes(one) || !paused.includes(one))
            .map((one) => this.#pause(accounts, one))
        : own.map((one) => this.#resume(accounts, one)),
    );
    const failure = results.find((result) => result.status === 'rejected');
    if (failure) this.#report(failure.reason);
    else this.#problem = undefined;
    return paused.length > 0;
  }

  /** Resolves to false if there are none. A failure must not keep the streams from being paused. */
  async #deleteArchives(accounts: StoreAccounts, stored: readonly StoredStream[]): Promise<boolean> {
    const { store, log } = this.#options;
    const images = stored.find((one) => isImageStream(one, store.cluster));
    if (!images || images.state.bytes < MIB) return false;
    const chunks = subjectsOf(store.cluster).image('*', 'chunk');
    const admin = await accounts.admin(images.account);
    if ((await admin.purge(images.name, chunks).catch(() => 0)) === 0) return false;
    log('WARNING: the disk is almost full, so the kept image layers were deleted. Nodes keep their images');
    return true;
  }

  /** The stream's leader takes over from a server that is down or has no replica. */
  #isResponsibleFor({ config, cluster }: StoredStream): boolean {
    const id = pausedBy(config.subjects);
    if (id === this.#id || !cluster?.replicas?.length) return true;
    const isRunning = cluster.replicas.some(({ name, offline }) => peerId(name) === id && !offline);
    return cluster.leader === this.#options.server.name && !isRunning;
  }

  async #pause(accounts: StoreAccounts, stream: StoredStream): Promise<void> {
    const { account, name, config } = stream;
    if (!pausedBy(config.subjects)) {
      await setSubjects(accounts, stream, (subjects) => pausedSubjects(subjects, this.#id));
      this.#options.log(`WARNING: ${describePause(name)}`);
    }
    if (config.no_ack || this.#refusals.has(refusalKey(stream))) return;
    const admin = await accounts.admin(account);
    this.#refusals.set(
      refusalKey(stream),
      admin.refusePublishers(resumedSubjects(config.subjects), describePause(name)),
    );
  }

  async #resume(accounts: StoreAccounts, stream: StoredStream): Promise<void> {
    await setSubjects(accounts, stream, resumedSubjects);
    this.#options.log(`${describeStream(stream)} accepts messages again`);
  }

  async #endRefusals(except: readonly StoredStream[]): Promise<void> {
    const kept = new Set(except.map(refusalKey));
    for (const [key, end] of this.#refusals) if (!kept.has(key) && this.#refusals.delete(key)) await end();
  }

  async #disconnect(): Promise<void> {
    const accounts = this.#accounts;
    this.#accounts = undefined;
    this.#refusals.clear();
    await accounts?.[Symbol.asyncDispose]();
  }

  #report({ message }: Error): void {
    const now = this.#options.store.clock.monotonic();
    this.#problem ??= { sinceMs: now };
    if (now - this.#problem.sinceMs < ELECTION_MS || message === this.#problem.logged) return;
    this.#problem.logged = message;
    this.#options.log(`cannot keep disk space for the store: ${message}`);
  }
}

const isImageStream = ({ account, name }: StoredStream, cluster: string): boolean =>
  account === 'Cluster' && name === imageStreamOf(cluster);

const canFillDisk = (stream: StoredStream, cluster: string): boolean =>
  (isUserStream(stream) || isImageStream(stream, cluster)) && stream.config.storage === 'file';

const refusalKey = ({ account, name, config }: StoredStream): string =>
  [account, name, ...resumedSubjects(config.subjects)].join(' ');

async function setSubjects(
  accounts: StoreAccounts,
  stream: StoredStream,
  change: (subjects: readonly string[]) => string[],
): Promise<void> {
  try {
    const admin = await accounts.admin(stream.account);
    // This server's replica may have an earlier configuration.
    const { config } = await admin.info(stream.name);
    await admin.update({ ...config, subjects: change(config.subjects) });
  } catch (cause) {
    throw new Error(`${describeStream(stream)}: ${(cause as Error).message}`, { cause });
  }
}
