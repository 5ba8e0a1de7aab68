// `npm run bench [-- NAME…]`: runs the named benchmarks, or all, and prints one tab-separated line per figure.

import { ageing } from './ageing.ts';
import { bulk } from './bulk.ts';
import { coldStart } from './cold-start.ts';
import { copyFiles } from './copy.ts';
import { dockerFirstPod } from './docker.ts';
import { simExplore } from './explore.ts';
import { fairness } from './fairness.ts';
import { type Figure, formatFigure } from './figures.ts';
import { goodput } from './goodput.ts';
import { idleActors } from './idle-actors.ts';
import { imageImport } from './image-import.ts';
import { imageRelease } from './image-release.ts';
import { labStart } from './lab-start.ts';
import { microFromZero } from './micro-from-zero.ts';
import { natsProxy } from './nats-proxy.ts';
import { networkPolicies } from './network-policies.ts';
import { addressLoss } from './outages/address.ts';
import { memberGrowth, memberLoss } from './outages/members.ts';
import { plannedEvents } from './outages/planned.ts';
import { replicaRestart, upgrade } from './outages/restarts.ts';
import { replicaScaling } from './replica-scaling.ts';
import { versusRestate } from './restate/index.ts';
import { copyMemory, versusDockerode } from './sandbox.ts';
import { hostScaling } from './scaling.ts';
import { schemaCommits, schemaStart } from './schemas.ts';
import { simCheck } from './sim-check.ts';
import { simNats } from './sim-nats.ts';
import { snapshotPause } from './snapshot-pause.ts';
import { streamWrites } from './stream-writes.ts';
import { versusKubernetes } from './versus/index.ts';
import { versusApi } from './versus/requests/index.ts';
import { versusKubelet, versusStart } from './versus-node/index.ts';

const BENCHES: Readonly<Record<string, () => Promise<Figure[]> | AsyncIterable<Figure>>> = {
  'cold-start': coldStart,
  'lab-start': labStart,
  'versus-start': versusStart,
  'versus-kubelet': versusKubelet,
  'versus-kubernetes': versusKubernetes,
  'versus-api': versusApi,
  'versus-restate': () => versusRestate(1),
  'versus-restate-replicated': () => versusRestate(3),
  'host-scaling': hostScaling,
  'network-policies': networkPolicies,
  'replica-scaling': replicaScaling,
  'stream-writes': streamWrites,
  fairness,
  goodput,
  'snapshot-pause': snapshotPause,
  'micro-from-zero': microFromZero,
  'nats-proxy': natsProxy,
  'docker-first-pod': dockerFirstPod,
  'versus-dockerode': versusDockerode,
  'copy-files': copyFiles,
  'copy-memory': copyMemory,
  'image-import': imageImport,
  'image-release': imageRelease,
  'idle-actors': idleActors,
  'schema-commits': schemaCommits,
  'schema-start': schemaStart,
  bulk,
  ageing: () => ageing(1),
  'ageing-replicated': () => ageing(3),
  'sim-check': simCheck,
  'sim-explore': simExplore,
  'sim-nats': simNats,
  'member-loss': memberLoss,
  'address-loss': addressLoss,
  'member-growth': memberGrowth,
  'planned-events': plannedEvents,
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
