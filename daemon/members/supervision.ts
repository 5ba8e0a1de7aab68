// The supervisor's part in membership. It runs between the starts of the private nats-server, which is the only time at
// which the store can change between standalone and replicated, and it watches for reasons to restart the server.

import type { Clock } from '../../messaging/ports.ts';
import { retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { NatsServer, NatsServerOptions } from '../nats-server/index.ts';
import { isServing } from '../nats-server/nats-server.ts';
import { type ClusterPlan, readPlan, type StateDirectory } from '../state/state-directory.ts';
import { StoreAccounts } from '../store/inventory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { roleProcesses, terminateProcesses } from '../supervision/roles.ts';
import { terminateServers } from '../terminate-servers.ts';
import { grow } from './grow.ts';
import { forgetDamage, readHold } from './hold.ts';
import { createList } from './invitation.ts';
import {
  describeJoin,
  type Membership,
  ownEntry,
  ownRemoval,
  readMembership,
  removedError,
  serverUrls,
} from './list.ts';
import { unlessRefused } from './list-store.ts';
import { abandonRebuild } from './rebuild.ts';
import { learnOfRemoval, MemberReconciler } from './reconciler.ts';
import { ReplicaGuard } from './replica-guard.ts';
import { finishRequest, type MemberRequest, peekRequest, takeRequest } from './requests.ts';
import { checkIsOnlySurvivor, reset } from './reset.ts';
import { checkCanReplicate, memberServerOptions } from './server-options.ts';
import { recoverStoreChange } from './store-change.ts';

const RECONCILE_MS = 1_000;
const READY_POLL_MS = 200;
const STOP_MS = 8_000;
const RETRY_MS = 10_000;
/** Errors are expected during an election, and are logged only if they last longer. */
const ELECTION_MS = 15_000;

export interface SupervisionOptions {
  readonly paths: StateDirectory;
  readonly plan: ClusterPlan;
  readonly clock: Clock;
  readonly log: (line: string) => void;
  readonly signal: AbortSignal;
  /** Writes the context files, for the servers' URLs separated by commas. */
  readonly saveContexts: (servers: { readonly url: string; readonly ca?: string }) => Promise<void>;
}

/** A restart of the server. */
interface Restart {
  readonly reason: string;
  /** The server runs until its successor starts. The change of the store has verified the replica. */
  readonly isGrowth?: true;
  readonly beforeStart?: () => Promise<void>;
  /** Runs once the server has started again, with the error of `beforeStart`. */
  readonly afterStart?: (server: NatsServer, error: Error | undefined) => Promise<void>;
}

export class MemberSupervision {
  readonly #options: SupervisionOptions;
  readonly #store: PrivateStore;
  readonly #reconciler: MemberReconciler;
  readonly #guard: ReplicaGuard;
  readonly #removed = new AbortController();
  #restart: Restart | undefined;
  #failure: Error | undefined;
  #reconcileAtMs = 0;
  #problem: { readonly sinceMs: number; logged?: string } | undefined;

  constructor(options: SupervisionOptions) {
    this.#options = options;
    this.#store = { directory: options.paths.nats, cluster: options.plan.cluster, clock: options.clock };
    this.#reconciler = new MemberReconciler(this.#store);
    this.#guard = new ReplicaGuard(this.#store, options.log);
  }

  /** Aborted when this computer learns that it is no longer a member. */
  get removed(): AbortSignal {
    return this.#removed.signal;
  }

  /** Resolves to the server's options. Errors: `SETUP`. */
  async beforeStart(): Promise<Partial<NatsServerOptions>> {
    const { directory, cluster } = this.#store;
    await this.#reconciler[Symbol.asyncDispose]();
    await recoverStoreChange(this.#store);
    const change = this.#restart?.beforeStart;
    if (change) {
      this.#restart = { ...this.#restart!, beforeStart: undefined };
      this.#failure = await change().then(
        () => undefined,
        (error: Error) => error,
      );
      if (this.#failure) this.#options.log(`the store was left unchanged: ${this.#failure.message}`);
    }
    const before = readMembership(directory);
    if (before?.replicated && !change) {
      await checkCanReplicate();
      await learnOfRemoval(this.#store, before);
    }
    this.#checkIsMember();
    const { address: host, port } = this.#options.plan.listen ?? {};
    return { host, port, ...memberServerOptions(directory, cluster, readMembership(directory)) };
  }

  /** Checks the replica, and calls `start`. It waits while a damaged replica cannot be rebuilt. Errors: `SETUP`. */
  async startChecked(start: () => Promise<NatsServer>): Promise<NatsServer> {
    const { directory, clock } = this.#store;
    const membership = readMembership(directory);
    if (!membership?.replicated || isServing(directory) || this.#restart?.isGrowth) return start();
    const mustStart = async () => {
      await learnOfRemoval(this.#store, membership);
      this.#checkIsMember();
      // A reset needs the server, which has no quorum because the other members are off.
      return peekRequest(directory, clock.now())?.action === 'reset';
    };
    const retryIf = (error: unknown) => this.#guard.afterFailedStart(error as Error);
    return retry({ maxAttempts: 2, retryIf }, undefined, async () => {
      await this.#guard.beforeStart(membership, this.#options.signal, mustStart);
      return start();
    });
  }

  #checkIsMember(): void {
    const membership = readMembership(this.#store.directory);
    if (!membership || !ownRemoval(membership)) return;
    this.#removed.abort();
    throw removedError(membership, this.#store.directory);
  }

  async afterStart(server: NatsServer): Promise<void> {
    await this.#saveContexts(server);
    const [restart, failure] = [this.#restart, this.#failure];
    this.#restart = undefined;
    this.#failure = undefined;
    await restart?.afterStart?.(server, failure).catch(({ message }: Error) => this.#options.log(message));
  }

  /** Call often. Resolves to a reason if the server must be started again. */
  async poll(server: NatsServer): Promise<string | undefined> {
    const { directory, clock } = this.#store;
    const request = takeRequest(directory, clock.now());
    try {
      this.#restart = request ? await this.#serve(request, server) : await this.#follow(server);
    } catch (error) {
      if (request) finishRequest(directory, error as Error);
      else this.#report(error as Error);
    }
    if (this.#restart && !this.#restart.isGrowth) await server.stop();
    return this.#restart?.reason;
  }

  /** The host and agent do not start while this member is joining, during a restore, or without an intact replica. */
  async untilStoreIsReady(signal: AbortSignal): Promise<void> {
    const { directory, clock } = this.#store;
    const mustWait = (membership?: Membership) =>
      membership &&
      (membership.list.restoring ??
        ownEntry(membership)?.joining ??
        ownRemoval(membership) ??
        (membership.replicated && readHold(directory)));
    while (!signal.aborted && mustWait(readMembership(directory))) await clock.sleep(READY_POLL_MS, signal);
  }

  /** Call when supervision ends. A removed member terminates its processes, and leaves its containers running. */
  async finish(): Promise<void> {
    await this.#guard.close();
    await this.#reconciler[Symbol.asyncDispose]();
    if (!this.removed.aborted) return;
    const { directory, clock } = this.#store;
    this.#options.log(removedError(readMembership(directory)!, directory).message);
    await this.#terminateRoles();
    await terminateServers(directory, clock);
  }

  async #follow(server: NatsServer): Promise<Restart | undefined> {
    const { directory, clock } = this.#store;
    if (clock.monotonic() < this.#reconcileAtMs) return undefined;
    this.#reconcileAtMs = clock.monotonic() + RECONCILE_MS;
    const before = readMembership(directory);
    // A standalone server may have moved since the invitation. The next invitation records its address.
    if (!before || !serverUrls(before).includes(server.url)) return undefined;
    if (before.replicated && this.#guard.poll(before))
      return { reason: 'was stopped to rebuild its replica' };
    // They would answer reads without the lost objects, and act on those answers.
    if (before.replicated && readHold(directory)) await this.#terminateRoles();
    const membership = await this.#reconciler.refresh(before);
    if (ownRemoval(membership)) return void this.#removed.abort();
    if (membership !== before) await this.#saveContexts(server);
    this.#logJoinDelay(before, membership);
    if (membership.list.restoring && !before.list.restoring)
      this.#options.log('the host and agent are stopped until "troupe restore" has finished');
    if (membership.list.restoring) await this.#terminateRoles();
    const mustGrow = await this.#reconciler.reconcile(membership);
    this.#problem = undefined;
    if (!mustGrow) return undefined;
    return {
      reason: 'is replicating its store',
      isGrowth: true,
      beforeStart: () => checkCanReplicate().then(() => grow(this.#store, membership, server)),
      afterStart: async (_server, error) => {
        if (error)
          await retry(unlessRefused(this.#store.clock, RETRY_MS), undefined, () =>
            this.#reconciler.cancelJoin(membership, error.message),
          );
      },
    };
  }

  async #serve(request: MemberRequest, server: NatsServer): Promise<Restart | undefined> {
    const { directory } = this.#store;
    const membership = readMembership(directory);
    if (request.action === 'reset') return this.#prepareReset(membership!, server);
    await checkCanReplicate();
    // Flags that do not concern the server may have changed since its start.
    const plan = readPlan(this.#options.paths)!;
    if (request.listen.address !== (plan.listen?.address ?? '127.0.0.1'))
      throw new TroupeError(
        'CONFLICT',
        `the cluster does not listen on ${request.listen.address}: try again`,
      );
    if (!membership?.replicated) await createList(this.#store, plan, server);
    return void finishRequest(directory);
  }

  async #prepareReset(membership: Membership, server: NatsServer): Promise<Restart> {
    await checkIsOnlySurvivor(membership);
    await using accounts = new StoreAccounts(this.#store, [server.url]);
    const streams = await accounts.inventory(1);
    return {
      reason: 'was stopped to reset the cluster',
      beforeStart: async () => {
        await abandonRebuild(this.#store, membership);
        await reset(this.#store, membership, streams);
        await this.#guard.close();
        await forgetDamage(this.#store.directory);
        // They hold records of the old store, and the addresses of the removed members.
        await this.#saveContexts(server);
        await this.#terminateRoles();
      },
      afterStart: async (_server, error) => finishRequest(this.#store.directory, error),
    };
  }

  #saveContexts({ url, credentials }: NatsServer): Promise<void> {
    const membership = readMembership(this.#store.directory);
    const urls = membership?.replicated ? serverUrls(membership) : [url];
    return this.#options.saveContexts({ url: urls.join(','), ca: credentials.ca });
  }

  /** The supervisor starts them again, unless it is exiting. */
  async #terminateRoles(): Promise<void> {
    const { paths } = this.#options;
    // The agent of a node that is becoming a member does not depend on this server.
    if (readPlan(paths)?.joined) return;
    const terminate = (wanted: 'host' | 'node') =>
      terminateProcesses(
        roleProcesses(paths.directory).flatMap(({ role, pid }) => (role === wanted ? [pid] : [])),
        { clock: this.#store.clock, withinMs: STOP_MS },
      );
    await Promise.all([terminate('host'), terminate('node')]);
  }

  #logJoinDelay(before: Membership, after: Membership): void {
    const delayIn = ({ list }: Membership) =>
      describeJoin(list.members.find(({ joining, joinDelay }) => joining && joinDelay));
    const delay = delayIn(after);
    if (delay && delay !== delayIn(before)) this.#options.log(`waiting for ${delay}`);
  }

  #report({ message }: Error): void {
    const now = this.#store.clock.monotonic();
    this.#problem ??= { sinceMs: now };
    if (now - this.#problem.sinceMs < ELECTION_MS || message === this.#problem.logged) return;
    this.#problem.logged = message;
    this.#options.log(`cannot reconcile the member list: ${message}`);
  }
}
