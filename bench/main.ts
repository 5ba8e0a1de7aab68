// `npm run bench [-- NAME…]`: runs the named benchmarks, or all, and prints one tab-separated line per figure.
import { actorSoak } from './actor-soak.ts';
import { ageing } from './ageing.ts';
import { bulk } from './bulk.ts';
import { claimsBound, claimsBoundToExisting } from './claims.ts';
import { coldStart } from './cold-start.ts';
import { configChange } from './config-change.ts';
import { dnsQueries } from './dns.ts';
import { dockerFirstPod } from './docker.ts';
import { endpointChange } from './endpoint-change.ts';
import { simExplore } from './explore.ts';
import { failoverHost, failoverLeader } from './failover.ts';
import { fairness } from './fairness.ts';
import { type Figure, formatFigure } from './figures.ts';
import { goodput } from './goodput.ts';
import { httpHandler } from './http-handler.ts';
import { idleActors } from './idle-actors.ts';
import { idleActorsInCluster } from './idle-actors-cluster.ts';
import { joinTime } from './join.ts';
import { logsFollow } from './logs.ts';
import { manyKinds } from './many-kinds.ts';
import { embeddedReady, hostMemory } from './memory.ts';
import { nodeLoss } from './node-loss.ts';
import { addressLoss } from './outages/address.ts';
import { memberGrowth, memberLoss } from './outages/members.ts';
import { replicaRestart, upgrade } from './outages/restarts.ts';
import { placementRate } from './placement.ts';
import { podNetwork } from './pod-network.ts';
import { createAcked, podRunningLatency, podsRunningRate } from './pods.ts';
import { probeLoad } from './probe-load.ts';
import { replicaScaling } from './replica-scaling.ts';
import { versusRestate } from './restate/index.ts';
import { copyMemory, versusDockerode } from './sandbox.ts';
import { growth, hostScaling } from './scaling.ts';
import { serveCost } from './serve.ts';
import { serviceRequests, serviceRules } from './service-rules.ts';
import { simCheck } from './sim-check.ts';
import { simNats } from './sim-nats.ts';
import { simIdle, simKernel, simSample } from './simulation.ts';
import { snapshotPause } from './snapshot-pause.ts';
import { soak } from './soak.ts';
import { streamWrites } from './stream-writes.ts';
import { telemetryCost } from './telemetry.ts';
import { versusKubernetes } from './versus/index.ts';
import { versusKubelet } from './versus-node/index.ts';
import { volumeWrites } from './volume-writes.ts';
import { volumesRunning } from './volumes.ts';

const BENCHES: Readonly<Record<string, () => Promise<Figure[]> | AsyncIterable<Figure>>> = {
  'embedded-ready': embeddedReady,
  'cold-start': coldStart,
  'create-acked': createAcked,
  'pod-running': podRunningLatency,
  'pods-running-rate': podsRunningRate,
  'versus-kubelet': versusKubelet,
  'versus-kubernetes': versusKubernetes,
  'versus-restate': () => versusRestate(1),
  'versus-restate-replicated': () => versusRestate(3),
  'http-handler': httpHandler,
  'host-scaling': hostScaling,
  'replica-scaling': replicaScaling,
  'stream-writes': streamWrites,
  growth,
  fairness,
  goodput,
  'placement-rate': placementRate,
  'volumes-running': volumesRunning,
  'claims-bound': claimsBound,
  'claims-found': claimsBoundToExisting,
  'config-change': configChange,
  'volume-writes': volumeWrites,
  'snapshot-pause': snapshotPause,
  'probe-load': probeLoad,
  'logs-follow': logsFollow,
  'node-loss': nodeLoss,
  'pod-network': podNetwork,
  'dns-queries': dnsQueries,
  'endpoint-change': endpointChange,
  'service-rules': serviceRules,
  'service-requests': serviceRequests,
  'docker-first-pod': dockerFirstPod,
  'versus-dockerode': versusDockerode,
  'copy-memory': copyMemory,
  'join-time': joinTime,
  'host-memory-10k': hostMemory,
  'idle-actors': idleActors,
  'idle-actors-cluster': idleActorsInCluster,
  bulk,
  serve: serveCost,
  'many-kinds': manyKinds,
  soak,
  'actor-soak': actorSoak,
  ageing: () => ageing(1),
  'ageing-replicated': () => ageing(3),
  // It needs playwright-core, which the installed package lacks.
  dashboard: async () => (await import('./dashboard.ts')).dashboard(),
  telemetry: telemetryCost,
  'sim-check': simCheck,
  'sim-explore': simExplore,
  'sim-nats': simNats,
  'sim-idle': simIdle,
  'sim-kernel': simKernel,
  'sim-sample': simSample,
  'failover-host': failoverHost,
  'failover-leader': () => failoverLeader('killed'),
  'failover-leader-paused': () => failoverLeader('paused'),
  'failover-leader-stopped': () => failoverLeader('stopped'),
  'member-loss': memberLoss,
  'address-loss': addressLoss,
  'member-growth': memberGrowth,
  upgrade,
  'replica-restart': replicaRestart,
};

const requested = process.argv.slice(2);
if (requested.includes('--help') || requested.includes('-h')) {
  console.log(`usage: npm run bench [-- NAME...]\nnames: ${Object.keys(BENCHES).join(', ')}`);
  process.exit(0);
}
const unknown = requested.filter((name) => !(name in BENCHES));
if (unknown.length > 0) {
  console.error(
    `error: no bench is called ${unknown.join(', ')}; there are: ${Object.keys(BENCHES).join(', ')}`,
  );
  process.exit(1);
}
// Exit handlers remove the processes and directories of a benchmark.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
console.log(['name', 'value', 'unit', 'baseline', 'ratio'].join('\t'));
for (const name of requested.length > 0 ? requested : Object.keys(BENCHES)) {
  const figures = await BENCHES[name]!();
  for await (const figure of figures) console.log(formatFigure(figure));
}
process.exit(0);
