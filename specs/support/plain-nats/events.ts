// The events of specs/system/nats-plain.spec.ts. Each happens to the cluster and, at the same time, to plain NATS.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readMembership } from '../../../daemon/members/list.ts';
import { nodeResourceNames, statePaths } from '../../../daemon/state/state-directory.ts';
import { isAlive, roleProcesses, serverProcesses } from '../../../daemon/supervision/roles.ts';
import { natsProxyProcesses } from '../../../drivers/computer/nats-proxy-process.ts';
import { pause, resume } from '../../../lab/machines/power.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { type Machine, WAIT } from '../members/machine.ts';
import { until } from '../real-cluster.ts';
import type { PlainSide } from './plain-side.ts';
import type { PodSide } from './pod-side.ts';
import { NEIGHBOUR, type Service } from './programs.ts';
import type { Chance, Side } from './verdict.ts';

export interface Scene {
  readonly pods: PodSide;
  readonly plain: PlainSide;
  readonly services: readonly Service[];
  /** The pods run on the first. */
  readonly machines: readonly Machine[];
}

export interface Event {
  readonly title: string;
  readonly chance: Chance;
  /** What Troupe promises beyond plain NATS. */
  readonly promises?: readonly ('no loss' | 'no disconnection' | 'replies within 8 s')[];
  happen(scene: Scene): Promise<unknown>;
}

/** Longer than a client of nats.js tries to reconnect. */
const FROZEN_MS = 25_000;
const OUTAGE_MS = 15_000;
/** The pods of a ServiceAccount take turns, and the previous credential is revoked after the last. */
const GRANT_MS = 12_000;
export const SHORT_LIFETIME_MS = 20_000;

const serverOf = ({ directory }: Machine) => serverProcesses(statePaths(directory).nats)[0]!;

/** Stops the plain server for as long as the cluster has none. */
async function mirrorRestart({ pods, plain }: Scene, signal: NodeJS.Signals, restart: () => unknown) {
  const former = await pods.cluster.pidOf('nats-server');
  const mirror = async () => {
    await until('nats-server exits', () => !isAlive(former) || undefined);
    await plain.servers[0]!.stop(signal);
    await pods.cluster.restarted('nats-server', former);
    plain.servers[0]!.start();
  };
  await Promise.all([mirror(), restart()]);
}

/** On each side, where the server is to which the caller is connected. */
function callersServers({ pods, plain, machines }: Scene) {
  const [ours, theirs] = [pods, plain].map(
    ({ records }) =>
      records.lines('connected').findLast(({ process }) => process.startsWith('caller'))!.server,
  );
  const member = machines.find(({ directory }) => readMembership(statePaths(directory).nats)?.self === ours);
  return { machine: member ?? machines[0]!, server: plain.servers.find(({ name }) => name === theirs)! };
}

async function freeze(scene: Scene, ms: number): Promise<void> {
  const { machine, server } = callersServers(scene);
  const pid = serverOf(machine);
  for (const signal of ['SIGSTOP', 'SIGCONT'] as const) {
    process.kill(pid, signal);
    server.signal(signal);
    if (signal === 'SIGSTOP') await sleep(ms);
  }
}

export const KILLED_AGENT: Event = {
  title: 'the agent is killed',
  chance: 'none',
  promises: ['no loss', 'no disconnection'],
  async happen({ pods: { cluster } }) {
    await cluster.restarted('node', await cluster.kill('node'));
    const answers = async () => (await cluster.troupe('logs', 'deployment/caller')).code === 0 || undefined;
    await until('the agent answers', answers);
    await sleep(5_000);
  },
};

export const KILLED_PROXY: Event = {
  title: 'the proxy is killed',
  chance: 'connections',
  // The process at the other end of a plain client's connection is its server.
  async happen({ pods, plain }) {
    const [proxy] = natsProxyProcesses(nodeResourceNames(pods.cluster.directory).bridge);
    process.kill(proxy!, 'SIGKILL');
    await plain.servers[0]!.stop('SIGKILL');
    plain.servers[0]!.start();
  },
};

export const ROLLOUT: Event = {
  title: 'a rollout replaces the services',
  chance: 'connections',
  promises: ['no loss'],
  happen: ({ pods, plain, services }) =>
    Promise.all(services.flatMap((service) => [pods.rollOut(service), plain.rollOut(service)])),
};

export const CHANGED_GRANT: Event = {
  title: 'a grant gains and loses a subject',
  chance: 'connections',
  promises: ['no loss'],
  async happen({ pods, services }) {
    for (const added of [{ publish: 'audit' }, {}] as Service['grant'][]) {
      for (const one of services) await pods.declare({ ...one, grant: { ...one.grant, ...added } });
      await sleep(GRANT_MS);
    }
  },
};

export const RENEWAL: Event = {
  title: 'credentials are renewed',
  chance: 'none',
  promises: ['no loss', 'no disconnection'],
  happen: () => sleep(SHORT_LIFETIME_MS * 1.25),
};

export const BLOCKED_HANDLER: Event = {
  title: 'a handler blocks for 25 s',
  chance: 'none',
  promises: ['no loss', 'no disconnection'],
  async happen({ pods, plain }) {
    for (const { records } of [pods, plain]) writeFileSync(join(records.directory, 'block'), '');
    await sleep(25_000);
  },
};

export const BUSY_NEIGHBOUR: Event = {
  title: 'a neighbour publishes on 200 connections',
  chance: 'none',
  promises: ['no loss'],
  async happen({ pods, plain }) {
    const flood = async (side: Side) => {
      await side.start(NEIGHBOUR);
      await until('the neighbour is done', () => side.records.lines('flooded')[0], 90_000);
      await side.stop(NEIGHBOUR);
    };
    await Promise.all([flood(pods), flood(plain)]);
  },
};

export const RESTARTED_SERVER: Event = {
  title: 'the only server is killed and restarts',
  chance: 'connections',
  happen: (scene) => mirrorRestart(scene, 'SIGKILL', () => scene.pods.cluster.kill('nats-server')),
};

export const FROZEN_SERVER: Event = {
  title: 'the only server freezes for 25 s',
  chance: 'connections',
  happen: (scene) => freeze(scene, FROZEN_MS),
};

export const LISTEN: Event = {
  title: '--listen moves the server',
  chance: 'connections',
  happen(scene) {
    const [first] = scene.machines as [Machine];
    return mirrorRestart(scene, 'SIGTERM', () =>
      first.must(['up', '--detach', '--listen', first.address, ...WAIT]),
    );
  },
};

export const LOST_MEMBER: Event = {
  title: 'another member goes silent',
  chance: 'leaders',
  promises: ['no disconnection', 'replies within 8 s'],
  async happen({ plain, machines }) {
    const { directory } = machines[2]!;
    plain.servers[2]!.signal('SIGSTOP');
    await pause(directory, systemClock());
    await sleep(OUTAGE_MS);
    resume(directory);
    plain.servers[2]!.signal('SIGCONT');
  },
};

export const FROZEN_MEMBER: Event = {
  title: "the clients' server freezes",
  chance: 'leaders',
  promises: ['replies within 8 s'],
  happen: (scene) => freeze(scene, OUTAGE_MS),
};

export const LOST_SERVER: Event = {
  title: "the clients' server is lost",
  chance: 'leaders',
  promises: ['replies within 8 s'],
  async happen(scene) {
    const { machine, server } = callersServers(scene);
    const { pid: supervisor } = roleProcesses(machine.directory).find(({ role }) => role === 'up')!;
    process.kill(supervisor, 'SIGSTOP');
    process.kill(serverOf(machine), 'SIGKILL');
    await server.stop('SIGKILL');
    await sleep(OUTAGE_MS);
    process.kill(supervisor, 'SIGCONT');
    server.start();
  },
};
