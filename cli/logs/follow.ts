// `troupe logs -f` of a workload or selector: watches its pods, and follows the containers of each, also of new ones.
import type { Client } from '../../client/index.ts';
import { combineSignals, unlessAborted } from '../../client/signals.ts';
import { Semaphore } from '../../messaging/semaphore.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { UsageError } from '../errors.ts';
import { parsePodRunningTimeout } from '../services/pods.ts';
import type { Session } from '../session.ts';
import { ContainerFollower, type Following, type PodState } from './follow-container.ts';
import type { LogReadOptions, LogsFlags, LogTarget } from './options.ts';
import { isFinishedJob, type PodSelection } from './selection.ts';
import { containersToRead } from './sources.ts';

const TARGET_CHECK_MS = 5_000;

export interface FollowRequest {
  readonly selection: PodSelection;
  readonly target: LogTarget;
  readonly options: LogReadOptions;
  readonly flags: LogsFlags;
  readonly maxRequests: number;
}

export function checkConcurrency(streams: number, maxRequests: number): void {
  if (streams <= maxRequests) return;
  throw new UsageError(
    `you are attempting to follow ${streams} log streams, but maximum allowed concurrency is ${maxRequests}, ` +
      'use --max-log-requests to increase the limit',
  );
}

function withNeededRules({ message, details }: TroupeError, { job }: PodSelection): TroupeError {
  const needed = `Following all pods needs "list" and "watch" on pods${job ? ' and jobs' : ''}`;
  const text = `${message}. ${needed}. To follow one pod, run "troupe logs -f POD".`;
  return new TroupeError('FORBIDDEN', text, { details });
}

/** A pod that is followed. */
class Tracked {
  readonly containers = new Set<string>();
  /** The number of its containers that are still read. */
  reading = 0;
  state: PodState;
  #resolveNext = () => {};

  constructor(state: Omit<PodState, 'next'>) {
    this.state = this.#withNext(state);
  }

  advance(state: Omit<PodState, 'next'>): void {
    this.#resolveNext();
    this.state = this.#withNext(state);
  }

  #withNext(state: Omit<PodState, 'next'>): PodState {
    const next = new Promise<void>((resolve) => {
      this.#resolveNext = resolve;
    });
    return { ...state, next };
  }
}

export class PodsFollower {
  /** False if there was no pod to follow. */
  hasFollowed = false;
  /** Some lines could not be read. */
  hasLost = false;
  readonly #request: FollowRequest;
  readonly #following: Following;
  /** Aborted with the first error. */
  readonly #failed = new AbortController();
  /** By UID, until the pod is deleted and read. One that only lost a label looks deleted too, and may return. */
  readonly #pods = new Map<string, Tracked>();
  /** For the pods that had ended when they were found, of which a Job can have thousands. */
  readonly #endedReads: Semaphore;
  readonly #followers = new Set<Promise<void>>();

  constructor(session: Session, client: Client, request: FollowRequest) {
    const { options, flags } = request;
    const { signal } = combineSignals(session.io.signal, this.#failed.signal);
    const onLoss = (message: string) => {
      this.hasLost = true;
      session.warn(`error: ${message}`);
    };
    this.#request = request;
    this.#endedReads = new Semaphore(request.maxRequests);
    this.#following = { session, client, options, hasPrefix: flags.prefix === true, signal, onLoss };
  }

  /** Resolves when the command is interrupted, or once the logs of a finished Job or a deleted target are printed. */
  async follow(): Promise<void> {
    const { session } = this.#following;
    const { flags } = this.#request;
    const timer =
      flags.podRunningTimeout === undefined
        ? undefined
        : session.clock.after(parsePodRunningTimeout(flags), () => {
            if (!this.hasFollowed)
              this.#fail(new TroupeError('SETUP', 'timed out waiting for the condition'));
          });
    await this.#watch().catch(this.#failWatch);
    timer?.cancel();
    for (const tracked of this.#pods.values()) tracked.advance({ ...tracked.state, isFinal: true });
    await Promise.all(this.#followers);
    this.#failed.signal.throwIfAborted();
  }

  async #watch(): Promise<void> {
    const { session, client } = this.#following;
    const { selection } = this.#request;
    const { pods, resourceVersion } = await selection.list();
    if (pods.length === 0 && !selection.job) session.warn('Waiting for a pod to follow');
    this.#checkConcurrency(pods);
    for (const pod of pods) this.#update(pod, { isNew: false });
    const finished = new AbortController();
    const { signal, release } = combineSignals(this.#following.signal, finished.signal);
    if (selection.job)
      this.#untilFinished(selection.job, signal).then(() => finished.abort(), this.#failWatch);
    else this.#untilDeleted(signal).then(() => finished.abort(), this.#fail);
    try {
      for await (const { type, object } of client.watch('pods', {
        ...selection.criteria,
        resourceVersion,
        signal,
      })) {
        if (type === 'BOOKMARK') continue;
        const isTracked = this.#pods.has(object.metadata.uid!);
        if (isTracked || (await selection.includes(object as Pod)))
          this.#update(object as Pod, { isDeleted: type === 'DELETED' });
      }
    } finally {
      finished.abort();
      release();
    }
    if (this.#following.signal.aborted) return;
    // The watch of the pods may be behind that of the Job.
    const last = new Map((await selection.list()).pods.map((pod) => [pod.metadata.uid, pod]));
    for (const [uid, { state }] of this.#pods)
      if (!last.has(uid)) this.#update(state.pod, { isDeleted: true });
    for (const pod of last.values()) this.#update(pod, {});
  }

  async #untilFinished(name: string, signal: AbortSignal): Promise<void> {
    const { session, client } = this.#following;
    const criteria = { namespace: session.namespace, fieldSelector: `metadata.name=${name}` };
    const { items, metadata } = await client.list('jobs', criteria);
    if (items.every(isFinishedJob)) return;
    const { resourceVersion } = metadata;
    for await (const { type, object } of client.watch('jobs', { ...criteria, resourceVersion, signal }))
      if (type === 'DELETED' || (type !== 'BOOKMARK' && isFinishedJob(object))) return;
  }

  /** While there is no pod, it reads the workload, or the namespace of a selector. A watch would need another rule. */
  async #untilDeleted(signal: AbortSignal): Promise<void> {
    const { session, client } = this.#following;
    const { kind, name } = this.#request.target;
    const read = () =>
      kind
        ? client.get(kind.plural, `${session.namespace}/${name}`)
        : client.get('namespaces', session.namespace);
    for (;;) {
      await session.clock.sleep(TARGET_CHECK_MS, signal);
      if (signal.aborted) return;
      if (this.#pods.size > 0) continue;
      const error = await unlessAborted(read(), signal).catch((thrown: unknown) => thrown);
      if (hasCode(error, 'NOT_FOUND')) return session.warn(`Stopped following: ${error.message}`);
      // A user's RoleBinding is deleted with the namespace.
      if (kind && hasCode(error, 'FORBIDDEN')) throw error;
    }
  }

  #update(pod: Pod, { isNew = true, isDeleted = false }): void {
    const { session } = this.#following;
    const { target, flags } = this.#request;
    const uid = pod.metadata.uid!;
    const known = this.#pods.get(uid);
    const state = { pod, isDeleted, isFinal: isDeleted || isTerminalPhase(pod.status?.phase) };
    const tracked = known ?? new Tracked(state);
    known?.advance(state);
    this.#pods.set(uid, tracked);
    if (!known) session.warn(`Following pod/${pod.metadata.name}`);
    if (!known && isNew)
      this.#checkConcurrency(
        [...this.#pods.values()].flatMap(({ state }) => (state.isDeleted ? [] : state.pod)),
      );
    // `--all-containers` includes an ephemeral container that is added later.
    if (!known || flags.allContainers)
      for (const container of containersToRead(session, pod, target, flags, this.hasFollowed))
        if (!tracked.containers.has(container)) this.#read(tracked, container, isNew);
    this.#forgetIfDone(tracked);
    this.hasFollowed = true;
  }

  #read(tracked: Tracked, container: string, isNew: boolean): void {
    const { ignoreErrors } = this.#request.flags;
    const follower = new ContainerFollower(this.#following, () => tracked.state, container, isNew);
    const follow = () => follower.follow();
    tracked.containers.add(container);
    tracked.reading += 1;
    const done: Promise<void> = (tracked.state.isFinal ? this.#endedReads.run(follow) : follow())
      .catch((error) => (ignoreErrors ? this.#following.onLoss(error.message) : this.#fail(error)))
      .finally(() => {
        this.#followers.delete(done);
        tracked.reading -= 1;
        this.#forgetIfDone(tracked);
      });
    this.#followers.add(done);
  }

  #forgetIfDone({ state, reading }: Tracked): void {
    if (state.isDeleted && reading === 0) this.#pods.delete(state.pod.metadata.uid!);
  }

  /** Pods that have ended or are terminating do not count, since their logs end by themselves. */
  #checkConcurrency(pods: readonly Pod[]): void {
    const { target, flags, maxRequests } = this.#request;
    const streams = pods
      .filter(({ metadata, status }) => !metadata.deletionTimestamp && !isTerminalPhase(status?.phase))
      .flatMap((pod) => containersToRead(this.#following.session, pod, target, flags, true));
    checkConcurrency(streams.length, maxRequests);
  }

  readonly #failWatch = (error: unknown): void => {
    this.#fail(hasCode(error, 'FORBIDDEN') ? withNeededRules(error, this.#request.selection) : error);
  };

  readonly #fail = (error: unknown): void => {
    if (!this.#following.signal.aborted) this.#failed.abort(error);
  };
}
