// Runs the audited service on the memory network in virtual time. Its replicas route and follow as those on NATS do.
import { clientOf } from '../../../client/index.ts';
import { App } from '../../../library/actors/app.ts';
import { AppClient } from '../../../library/actors/app-client.ts';
import { Replica } from '../../../library/actors/replica.ts';
import { healthOf, metricsOf, type Tier } from '../../../library/actors/tier.ts';
import { WebTier } from '../../../library/actors/web-tier.ts';
import { ClusterStreams } from '../../../library/cluster-streams.ts';
import { Projections } from '../../../library/projection/projections.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import {
  type ManualClock,
  memoryNetwork,
  type NetworkFaults,
  seededRandom,
} from '../../../messaging/memory/index.ts';
import type { Trace, World } from '../../../messaging/ports.ts';
import { pick } from '../generated-releases.ts';
import { Process } from '../recovery/process.ts';
import { STORE_FAULTS, withStore } from '../recovery/store-faults.ts';
import type { Journal } from './journal.ts';
import type { Site, SiteProcess } from './service.ts';

const cluster = 'dev';
const inTime = <T>(work: Promise<T>) => work;

export function memorySite(clock: ManualClock, journal: Journal): Site {
  const random = seededRandom(journal.plan.seed).fork('site');
  const faulty = { clock, random, storeFaults: {} as NetworkFaults };
  const faultsOf = (client: string) => (client === 'tool' ? {} : faulty.storeFaults);
  const writeMs = pick(random, [1, 2, 10, 40]);
  const hasJitter = journal.plan.options.includes('jitter');
  const faults: NetworkFaults = {
    onMessage: (from, to, subject) =>
      faultsOf(to).onMessage?.(from, to, subject) ??
      (hasJitter && /\.(api|mail)\./.test(subject) ? { delayMs: random.next() * 10 } : 'deliver'),
    onWrite: (...write) => faultsOf(write[0]).onWrite?.(...write) ?? { delayMs: writeMs },
    onRead: (...read) => faultsOf(read[0]).onRead?.(...read) ?? 'ok',
    onWatch: (...entry) => faultsOf(entry[0]).onWatch?.(...entry) ?? 'ok',
  };
  const network = memoryNetwork({ clock, random: random.fork('network'), faults });

  function processOf(name: string): Process {
    const trace: Trace = {
      log(level, message, fields) {
        if (level === 'warn' || level === 'error')
          journal.note(`  ${name}: ${message} ${fields?.error ?? ''}`);
      },
      with: () => trace,
    };
    return new Process(network, name, trace);
  }

  function process(name: string): SiteProcess {
    const own = processOf(name);
    const { world } = own;
    return {
      clock: world.clock,
      async open(definitions, replica) {
        const options = { world, cluster, name, definitions, credential: undefined };
        const tier = replica
          ? await Replica.start({
              ...options,
              drainMs: replica.drain,
              limits: { ...replica.limits, shards: 4 },
            })
          : new WebTier(options);
        return appOf(world, tier, definitions);
      },
      freeze: (ms) => own.freeze(ms),
      kill: () => own.kill(),
    };
  }

  const { world } = processOf('tool');
  return {
    clock,
    random,
    tool: { ...world, client: clientOf({ ...world, cluster }) },
    faults: {
      'slow store': () => STORE_FAULTS['slow store'](faulty),
      election: () => STORE_FAULTS.election(faulty),
      'lost messages': () =>
        withStore(faulty, 3_000, { onMessage: () => (random.next() < 0.3 ? 'drop' : 'deliver') }),
    },
    restMs: 75_000,
    process,
  };
}

/** `serve` has no option for a network that several apps share, so this connects the same parts. */
function appOf(world: World, tier: Tier, kinds: any[]): App {
  const client = new AppClient({ ...world, cluster }, world.clock, undefined);
  const projections = new Projections({ world, cluster, inTime, credential: undefined });
  const health = () => healthOf(tier, world, false);
  const { signal: terminating } = new AbortController();
  return new App({
    client,
    kinds,
    projections,
    streams: new ClusterStreams({
      ...world,
      cluster,
      jetStream: jetStreamOf(world.store),
      definitions: kinds,
    }),
    time: undefined,
    http: { ...world, inTime, terminating, source: () => tier.source, opened: () => tier.opened() },
    health,
    metrics: () => metricsOf([tier], health()),
    async close() {
      await Promise.all([projections.close(), tier.stop().finally(() => client.close())]);
    },
  });
}
