// Follows one container through its restarts and its pod's deletion. Each run is requested by its number, so none is
// skipped or read twice, and a broken stream continues at its cursor.
import type { Client, LogOptions } from '../../client/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { preciseTimestamp } from '../../schemas/time.ts';
import type { Session } from '../session.ts';
import { LogCursor, type Piece } from './cursor.ts';
import type { LogReadOptions } from './options.ts';
import { prefixOf } from './prefix.ts';

/** The latest state of a pod. */
export interface PodState {
  readonly pod: Pod;
  readonly isDeleted: boolean;
  /** No further state will come. */
  readonly isFinal: boolean;
  /** Resolves when there is a newer state. */
  readonly next: Promise<void>;
}

export interface Following {
  readonly session: Session;
  readonly client: Client;
  readonly options: LogReadOptions;
  readonly hasPrefix: boolean;
  readonly signal: AbortSignal;
  /** Called when lines cannot be read. */
  readonly onLoss: (message: string) => void;
}

const RETRY_MS = 1_000;
/** For a pod that has ended. One that may still run is retried for as long as it exists. */
const MAX_FINAL_ATTEMPTS = 3;

export class ContainerFollower {
  readonly #following: Following;
  readonly #latest: () => PodState;
  readonly #container: string;
  readonly #prefix: Buffer;
  #run: number;
  #cursor = new LogCursor();
  /** Where the run starts, until the cursor has a position. */
  #start: Pick<LogOptions, 'tailLines' | 'sinceSeconds' | 'sinceTime'>;
  #remainingBytes: number;
  #failures = 0;
  /** The node no longer runs the pod, although the pod may still exist. */
  #hasLeftNode = false;
  /** A host of 0.11 refuses the option `run`, and serves the current run without it. It serves no kept log. */
  #selectsRun = true;

  /** A pod that `isNew` is read from its first line. */
  constructor(following: Following, latest: () => PodState, container: string, isNew: boolean) {
    const { tailLines, sinceSeconds, sinceTime, limitBytes } = following.options;
    const { pod } = latest();
    this.#following = following;
    this.#latest = latest;
    this.#container = container;
    this.#prefix = Buffer.from(following.hasPrefix ? prefixOf(pod.metadata.name, container) : '');
    this.#run = isNew ? 0 : (this.#statusIn(pod)?.restartCount ?? 0);
    this.#start = isNew || !this.#hasStarted(pod) ? { sinceTime } : { tailLines, sinceSeconds, sinceTime };
    this.#remainingBytes = limitBytes ?? Number.POSITIVE_INFINITY;
  }

  /** Resolves when the container will print no more. */
  async follow(): Promise<void> {
    while (!this.#following.signal.aborted && this.#remainingBytes > 0) {
      const state = this.#latest();
      // The last status of a deleted pod may lack a run.
      const mayHaveRun = this.#hasStarted(state.pod) || (state.isDeleted && state.pod.spec?.nodeName);
      const isRead = mayHaveRun && (await this.#read(state).catch((error) => this.#recover(error, state)));
      if (isRead) continue;
      if (state.isFinal) return;
      await state.next;
    }
  }

  async #read({ pod, isDeleted }: PodState): Promise<true> {
    const { session, client, signal } = this.#following;
    const { name, uid = '' } = pod.metadata;
    const sinceTime = this.#cursor.reopen();
    const isKept = isDeleted || this.#hasLeftNode;
    const options: LogOptions = {
      ...(sinceTime ? { sinceTime } : this.#start),
      ...(isKept ? { kept: { node: pod.spec!.nodeName!, uid } } : { podUid: uid }),
      container: this.#container,
      run: isKept || this.#selectsRun ? this.#run : undefined,
      follow: true,
      timestamps: true,
      signal,
      onOpen: () => this.#opened(),
    };
    for await (const bytes of client.logs(`${session.namespace}/${name}`, options)) {
      await this.#print(this.#cursor.take(bytes));
      if (this.#remainingBytes <= 0) return true;
    }
    await this.#print(this.#cursor.end());
    return this.#nextRun();
  }

  /** A tail or an age would start at other lines if the stream is opened again before it has returned one. */
  #opened(): void {
    const { tailLines, sinceSeconds, sinceTime } = this.#start;
    const ageSeconds = tailLines === 0 ? 0 : sinceSeconds;
    const since =
      ageSeconds === undefined ? undefined : this.#following.session.clock.now() - ageSeconds * 1_000;
    this.#failures = 0;
    this.#start = { sinceTime: since === undefined ? sinceTime : preciseTimestamp(since) };
  }

  #nextRun(): true {
    this.#run += 1;
    this.#cursor = new LogCursor();
    this.#start = { sinceTime: this.#following.options.sinceTime };
    return true;
  }

  /** Resolves to true if the log can be requested again without a change of the pod. */
  async #recover(error: unknown, { pod, isDeleted, isFinal }: PodState): Promise<boolean> {
    const { session, signal, onLoss } = this.#following;
    const source = `pod/${pod.metadata.name}/${this.#container}`;
    const reportLoss = () => {
      if (this.#hasStarted(pod)) onLoss(`${source}: ${(error as Error).message}`);
    };
    // `CONFLICT`: the run has not started.
    if (signal.aborted || hasCode(error, 'CONFLICT')) return false;
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'STREAM_BROKEN', 'TOO_MANY_REQUESTS')) {
      this.#failures += 1;
      if (isFinal && this.#failures >= MAX_FINAL_ATTEMPTS) {
        reportLoss();
        return false;
      }
      if (this.#failures === 1) session.warn(`${source}: ${error.message}; retrying`);
      await session.clock.sleep(RETRY_MS, signal);
      return true;
    }
    if (hasCode(error, 'NOT_FOUND')) {
      const wasKept = isDeleted || this.#hasLeftNode;
      this.#hasLeftNode = !wasKept;
      if (wasKept && isFinal) reportLoss();
      return !wasKept;
    }
    if (!hasCode(error, 'GONE', 'BAD_REQUEST')) throw error;
    if (error.code === 'BAD_REQUEST' && this.#selectsRun && !isDeleted) {
      this.#selectsRun = false;
      return true;
    }
    reportLoss();
    return (error.code === 'GONE' || !isDeleted) && this.#nextRun();
  }

  async #print(pieces: readonly Piece[]): Promise<void> {
    const { session, options } = this.#following;
    const shown: Buffer[] = [];
    for (const { bytes, textAt, startsLine } of pieces) {
      if (this.#remainingBytes <= 0) break;
      const text = bytes.subarray(options.timestamps ? 0 : textAt);
      if (startsLine) shown.push(this.#prefix);
      shown.push(text.subarray(0, this.#remainingBytes));
      // Another log continues on a line of its own.
      if (text.length > this.#remainingBytes) shown.push(Buffer.from('\n'));
      this.#remainingBytes -= text.length;
    }
    if (shown.length === 0) return;
    session.io.stdout.write(Buffer.concat(shown));
    await session.io.stdout.drained();
  }

  #statusIn({ status }: Pod) {
    const {
      initContainerStatuses = [],
      containerStatuses = [],
      ephemeralContainerStatuses = [],
    } = status ?? {};
    const all = [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
    return all.find(({ name }) => name === this.#container);
  }

  /** The restart count rises when a back-off ends, before the next run starts. */
  #hasStarted(pod: Pod): boolean {
    const { restartCount = 0, state } = this.#statusIn(pod) ?? {};
    const hasRun = !!(state?.running ?? state?.terminated) || state?.waiting?.reason === 'CrashLoopBackOff';
    return restartCount > this.#run || (restartCount === this.#run && hasRun);
  }
}
