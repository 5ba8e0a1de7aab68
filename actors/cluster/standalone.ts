// Runs users' kinds without a cluster. The process is then a host with only two built-in kinds, the definitions and the
// dead letters, and it serves the NATS API. Records and subjects are a cluster's, so a cluster can adopt the store.
// There is no Namespace kind, so a namespace needs no object.
import { keyOf } from '../../messaging/identity.ts';
import { isUnanswered, whileProgressing } from '../../messaging/start-up.ts';
import {
  FactRelay,
  Host,
  type HostOptions,
  type OpenBuckets,
  passiveActor,
  reconciledKinds,
  serveHostMetrics,
} from '../resources/index.ts';
import { Compactor } from '../runtime/index.ts';
import { DeadLetter } from './dead-letters/actor.ts';
import { CustomResourceDefinition } from './definitions/actor.ts';
import { type KindHosts, startKindHosts } from './definitions/kind-hosts.ts';
import { registerCustomKinds } from './definitions/registration.ts';
import { garbageCollection } from './garbage-collector.ts';
import { HostedCollector } from './hosting/hosted-collector.ts';

export type StandaloneOptions = Pick<
  HostOptions,
  'world' | 'cluster' | 'name' | 'definitions' | 'limits' | 'isStoreExternal'
>;

export interface Standalone extends KindHosts {
  /** Resolves when a cluster's host has opened the store. This process must then stop, and join as a service. */
  readonly adopted: Promise<void>;
}

/** A cluster's host stores its Service ranges before it does anything else, and they are never removed. */
export function belongsToCluster(settings: {
  readonly services?: unknown;
  readonly shards?: unknown;
}): boolean {
  return settings.services !== undefined;
}

/** Resolves when the process serves the API and holds its share of the actors. */
export async function startStandalone(options: StandaloneOptions, opened: OpenBuckets): Promise<Standalone> {
  const own = [CustomResourceDefinition, DeadLetter];
  const collector = new HostedCollector(garbageCollection());
  const kernel = await Host.start(
    {
      ...options,
      definitions: own,
      sharedRule: collector.rule,
      prepare: registerCustomKinds,
      keptKinds: reconciledKinds(options.definitions),
    },
    opened,
  );
  const { view, stopped } = kernel;
  const compactor = new Compactor(kernel, undefined);
  stopped.addEventListener('abort', () => compactor.stop());
  new FactRelay(kernel).start();
  collector.start(kernel);
  const step = {
    waitingFor: 'the hosted kinds',
    progress: () => `${view.revision} ${kernel.shardCount}`,
    retryIf: (error: unknown) => isUnanswered(error) && !stopped.aborted,
  };
  const builtIn = own.map(({ kind }) => passiveActor(kind));
  const start = () => startKindHosts({ ...options, view, builtIn });
  const kinds = await whileProgressing(options.world, step, start).catch(async (error) => {
    await kernel.stop();
    throw error;
  });
  stopped.addEventListener('abort', kinds.crash);
  serveHostMetrics([kernel, ...kinds.hosts]);
  return {
    hosts: kinds.hosts,
    adopted: untilAdopted(kernel),
    stop: () => kinds.stop().finally(() => kernel.stop()),
    crash: () => kernel.crash(),
  };
}

function untilAdopted({ view, cluster }: Host): Promise<void> {
  const id = { plural: 'clusters', namespace: '', name: cluster };
  return new Promise((resolve) => {
    const check = () => belongsToCluster(view.get(keyOf(id))?.record.object.spec ?? {}) && resolve();
    view.onChange(check, [id.plural]);
    check();
  });
}
