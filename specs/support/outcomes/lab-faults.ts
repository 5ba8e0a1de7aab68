// The faults of the long run in lab-main.ts. Each is injected, held for a while, and then healed.
import type { CounterService } from './counter-service.ts';

export interface FaultContext {
  /** The NATS server that leads the bucket of objects. */
  readonly leader: string;
  readonly followers: readonly string[];
  /** The host to inject the fault into, and the other host. They swap roles for each fault. */
  readonly host: string;
  readonly otherHost: string;
  readonly services: readonly CounterService[];
  /** Runs `troupe lab`. */
  lab(...words: string[]): Promise<unknown>;
  /** Waits for a multiple of the usual duration of a fault. */
  hold(factor: number): Promise<void>;
}

type Fault = (stage: FaultContext) => Promise<unknown>;

const serversOf = ({ leader, followers }: FaultContext): string[] => [...followers, leader];

const cutHost =
  (...flags: string[]): Fault =>
  (stage) =>
    stage.lab('cut', stage.host, '--from', serversOf(stage).join(), ...flags);

export const FAULTS: Readonly<Record<string, Fault>> = {
  'host-crash': ({ lab, host }) => lab('kill', host, '--process', 'host'),
  'host-off': ({ lab, host }) => lab('kill', host),
  'host-pause': ({ lab, host }) => lab('pause', host),
  // Each pause is shorter than a lease, so that the host keeps its shards and processes its backlog.
  'host-stalls': async ({ lab, host, hold }) => {
    for (let stalls = 0; stalls < 3; stalls += 1) {
      await lab('pause', host);
      await hold(0.2);
      await lab('resume', host);
      await hold(0.1);
    }
  },
  'host-cut': cutHost(),
  'host-cut-in': cutHost('--one-way', 'in'),
  'host-cut-out': cutHost('--one-way', 'out'),
  'host-slow': ({ lab, host }) => lab('slow', host, '--delay', '300', '--loss', '5'),
  'clock-ahead': ({ lab, host }) => lab('clock', host, '--offset', '10m'),
  'clock-behind': ({ lab, host }) => lab('clock', host, '--offset=-10m'),
  'service-crash': async ({ services, hold }) => {
    for (const service of services) {
      await service.kill();
      await hold(0.7);
      await service.start();
    }
  },
  'service-pause': async ({ services, hold }) => {
    for (const service of services) {
      service.pause();
      await hold(0.7);
      await service.start();
    }
  },
  'leader-off': ({ lab, leader }) => lab('kill', leader),
  'leader-pause': ({ lab, leader }) => lab('pause', leader),
  'leader-cut': ({ lab, leader }) => lab('cut', leader),
  'leader-cut-in': ({ lab, leader }) => lab('cut', leader, '--one-way', 'in'),
  'leader-cut-out': ({ lab, leader }) => lab('cut', leader, '--one-way', 'out'),
  'leader-disk-full': ({ lab, leader }) => lab('disk', leader, '--full'),
  // A host reconnects to the leader, and then both are partitioned from the majority.
  minority: async ({ lab, leader, followers, host, otherHost, hold }) => {
    await lab('cut', host, '--from', followers.join());
    await hold(0.5);
    await lab('cut', leader, '--from', [...followers, otherHost].join());
    await hold(0.5);
  },
  'broken-route': ({ lab, leader, followers }) => lab('cut', leader, '--from', followers[0]!),
  'quorum-pause': ({ lab, followers }) => lab('pause', ...followers),
  'quorum-crash': ({ lab, leader, followers }) => lab('kill', leader, followers[0]!, '--process', 'nats'),
  'rolling-restart': async (stage) => {
    for (const server of serversOf(stage)) {
      await stage.lab('kill', server);
      await stage.lab('start', server);
      await stage.hold(0.5);
    }
  },
  'power-loss': (stage) => stage.lab('kill', ...serversOf(stage), stage.host, stage.otherHost),
};
