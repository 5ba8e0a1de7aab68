// Runs the kinds of one replica. The store decides how: if it belongs to a cluster, the replica is one of its
// services. Otherwise it is standalone, until a cluster adopts the store.
import { startKindHosts } from '../../actors/cluster/definitions/kind-hosts.ts';
import { checkSameStore } from '../../actors/cluster/same-store.ts';
import {
  belongsToCluster,
  type StandaloneOptions,
  startStandalone,
} from '../../actors/cluster/standalone.ts';
import { type Host, openBuckets, serveHostMetrics } from '../../actors/resources/index.ts';
import { Client } from '../../client/index.ts';
import { whileProgressing } from '../../messaging/start-up.ts';
import { untilClusterAnswers } from '../cluster-wait.ts';

export interface ReplicaOptions extends StandaloneOptions {
  /** The ID of the connection's limited credential, which only a cluster issues. */
  readonly credential: string | undefined;
}

export interface Replica {
  /** The hosts of its kinds, which share one view. */
  readonly hosts: readonly Host[];
  /** Hands the actors over to the other replicas. */
  stop(): Promise<void>;
}

export async function startReplica(options: ReplicaOptions): Promise<Replica> {
  const { world, cluster, credential } = options;
  if (credential) return joinCluster(options);
  await checkSameStore(world, cluster);
  const opened = await whileProgressing(world, { waitingFor: 'the store' }, () => openBuckets(options));
  if (belongsToCluster(opened.settings)) return joinCluster(options);
  return startStandalone(options, opened);
}

function joinCluster(options: ReplicaOptions): Promise<Replica> {
  const { world, cluster, name, credential } = options;
  return untilClusterAnswers({ ...world, withinMs: Number.POSITIVE_INFINITY }, async () => {
    // Without an answer from a host, the service would take the hosts for those of an older release.
    if (!credential) await new Client({ ...world, cluster }).list('crd', { limit: 1 });
    const kinds = await startKindHosts(options);
    serveHostMetrics(kinds.hosts, credential ? `${credential}:${name}` : name);
    return kinds;
  });
}
