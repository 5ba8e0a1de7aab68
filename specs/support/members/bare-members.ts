// Three members without hosts and agents. Each has a real nats-server, supervised by the product's code in this process.
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type ClusterHealth, verifiedHealth } from '../../../daemon/members/health.ts';
import { type Membership, readMembership, urlOf, writeMembership } from '../../../daemon/members/list.ts';
import { connectAdmin, credentialsFor, readList, writeList } from '../../../daemon/members/list-store.ts';
import { raiseReplicas } from '../../../daemon/members/replication.ts';
import { createRouteKey } from '../../../daemon/members/server-options.ts';
import { MemberSupervision } from '../../../daemon/members/supervision.ts';
import { prepareTrust, readKeyFiles, saveKeyFiles, serverPaths } from '../../../daemon/nats-server/index.ts';
import { type ClusterPlan, createStateDirectory, writePlan } from '../../../daemon/state/state-directory.ts';
import { StoreAccounts } from '../../../daemon/store/inventory.ts';
import type { PrivateStore } from '../../../daemon/store/maintenance.ts';
import { streamName } from '../../../daemon/store/object-stream.ts';
import { serverProcesses } from '../../../daemon/supervision/roles.ts';
import { SupervisedNatsServer } from '../../../daemon/supervision/supervised-process.ts';
import { terminateServers } from '../../../daemon/terminate-servers.ts';
import { freePort } from '../../../messaging/nats-server/process.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { until } from '../real-cluster.ts';

export const CLUSTER = 'spec';
const ADDRESS = '127.0.0.1';
const WAIT_MS = 90_000;
const POLL_MS = 500;
const clock = systemClock();

/** Like `until`, for checks that are costly, and that fail during an election. */
export function eventually<T>(what: string, check: () => Promise<T | false | undefined>): Promise<T> {
  const attempt = async () => (await check().catch(() => undefined)) || clock.sleep(POLL_MS);
  return until(what, attempt, WAIT_MS) as Promise<T>;
}

export class BareMember {
  readonly name: string;
  readonly store: PrivateStore;
  readonly log: string[] = [];
  readonly #paths;
  #skippedMs = 0;
  #supervision: MemberSupervision | undefined;
  #supervising: { readonly stop: AbortController; readonly done: Promise<unknown> } | undefined;

  constructor(root: string, name: string) {
    this.name = name;
    this.#paths = createStateDirectory(join(root, name));
    this.store = { directory: this.#paths.nats, cluster: CLUSTER, clock };
  }

  get membership(): Membership {
    return readMembership(this.store.directory)!;
  }

  /** Whether the supervisor would start the host now. */
  async mayStartHost(): Promise<boolean> {
    const signal = AbortSignal.timeout(1);
    await this.#supervision!.untilStoreIsReady(signal);
    return !signal.aborted;
  }

  get isServing(): boolean {
    return serverProcesses(this.store.directory).length > 0;
  }

  /** Makes the supervisor's next periodic check due. */
  skip(ms: number): void {
    this.#skippedMs += ms;
  }

  start(): void {
    const stop = new AbortController();
    const { signal } = stop;
    const paths = this.#paths;
    const plan = { cluster: CLUSTER, node: this.name, bridge: '', privateServer: true } as ClusterPlan;
    writePlan(paths, plan);
    const skipping = { ...clock, monotonic: () => clock.monotonic() + this.#skippedMs };
    const log = (line: string) => void this.log.push(line);
    const saveContexts = async () => {};
    const member = new MemberSupervision({ paths, plan, clock: skipping, log, signal, saveContexts });
    this.#supervision = member;
    const server = new SupervisedNatsServer(paths, plan, skipping, log, member);
    const run = async () => {
      while (!signal.aborted) {
        await server
          .start()
          .then(() => server.waitForExit(signal))
          .then(log, ({ message }: Error) => clock.sleep(POLL_MS, signal).then(() => log(message)));
      }
    };
    this.#supervising = { stop, done: run().finally(() => member.finish()) };
  }

  /** The server keeps running, and the next start adopts it. */
  async stopSupervisor(): Promise<void> {
    this.#supervising?.stop.abort();
    await this.#supervising?.done;
  }

  async stop(how: 'gracefully' | 'kill' = 'gracefully'): Promise<void> {
    await this.stopSupervisor();
    if (how === 'kill') for (const pid of serverProcesses(this.store.directory)) process.kill(pid, 'SIGKILL');
    await terminateServers(this.store.directory, clock);
  }

  logged(text: RegExp): Promise<string> {
    return eventually(`${this.name} logs ${text}`, async () => this.log.find((line) => text.test(line)));
  }
}

export class BareMembers implements AsyncDisposable {
  readonly root = mkdtempSync('/tmp/troupe-damage-');
  readonly all = ['m1', 'm2', 'm3'].map((name) => new BareMember(this.root, name));

  get urls(): string[] {
    return this.all[0]!.membership.list.members.map(urlOf);
  }

  get credentials() {
    return credentialsFor(this.all[0]!.store.directory, this.urls, 'admin');
  }

  async start(): Promise<void> {
    const { store } = this.all[0]!;
    await prepareTrust(serverPaths(store.directory), CLUSTER, []);
    await createRouteKey(store.directory);
    const members = [];
    for (const { name } of this.all) {
      const [port, routePort] = [await freePort(ADDRESS), await freePort(ADDRESS)];
      members.push({ name, server: name, address: ADDRESS, port, routePort });
    }
    const list = { members, removed: [], flags: {}, encrypted: false };
    for (const member of this.all) {
      const { directory } = member.store;
      if (directory !== store.directory) await saveKeyFiles(directory, readKeyFiles(store.directory));
      await writeMembership(directory, { self: member.name, replicated: true, list, revision: 0 });
    }
    for (const member of this.all) member.start();
    await eventually('the member list is replicated', async () => {
      await using admin = await connectAdmin(store, this.urls);
      if (!(await readList(admin, CLUSTER))) await writeList(admin, CLUSTER, { list, revision: 0 });
      await using accounts = new StoreAccounts(store, this.urls);
      return (await raiseReplicas(store, accounts, members.length)).length === 0;
    });
  }

  health(on = this.all[0]!): Promise<ClusterHealth> {
    return verifiedHealth(on.store, on.membership);
  }

  async untilIntact(): Promise<void> {
    await eventually('all replicas are intact', async () =>
      (await this.health()).members.every(({ store }) => store === 'leader' || store === 'current'),
    );
  }

  async makeLeader(member: BareMember): Promise<void> {
    await eventually(`${member.name} leads`, async () => {
      await using admin = await connectAdmin(member.store, this.urls);
      if ((await admin.info(streamName(CLUSTER))).cluster?.leader === member.name) return true;
      return void (await admin.stepDown(streamName(CLUSTER), member.name));
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.all.map((member) => member.stop('kill')));
    rmSync(this.root, { recursive: true, force: true });
  }
}
