// `turn.js SIDE LOAD…`: runs on the isolated computer. It starts one side, runs the loads and writes the figures.
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { programPath } from '../../daemon/supervision/roles.ts';
import { buildImage, type Image, pushImage } from '../../lab/registry/image.ts';
import { buildPause } from '../../lab/registry/images.ts';
import { startRegistry } from '../../lab/registry/registry.ts';
import type { Figure } from '../figures.ts';
import { Cluster } from './cluster.ts';
import { FIGURES_FILE, STATE_DIRECTORY } from './computer.ts';
import { getPods } from './get-pods.ts';
import { prepareKubernetesNode, startKubernetesNode } from './kubernetes.ts';
import { LOADS, startClientPod } from './loads.ts';
import { dnsNiceValue, programVersions, totalCpuSeconds } from './usage.ts';

async function buildToolImage(): Promise<Image> {
  for (const folder of ['image/bin', 'image/tmp']) mkdirSync(folder, { recursive: true });
  const source = join(import.meta.dirname, '../../../bench/versus-node/tool.c');
  execFileSync('gcc', ['-O2', '-static', '-o', 'image/bin/tool', source]);
  copyFileSync('/bin/busybox', 'image/bin/busybox');
  for (const name of ['awk', 'rm', 'sh', 'sleep', 'true']) symlinkSync('busybox', `image/bin/${name}`);
  return buildImage(resolve('image'), { Env: ['PATH=/bin'] });
}

/** Returns the path of the kubeconfig. */
function startTroupeNode(directory: string, mirror: string): string {
  const flags = [
    '--detach',
    '--wait=180s',
    '--sync-always',
    // The first default backup would fall into a measurement.
    '--backup-interval=0',
    '--proxy-mode=nftables',
    `--registry-mirror=${mirror}`,
  ];
  execFileSync(process.execPath, [programPath(), 'up', '--directory', directory, ...flags], {
    stdio: 'pipe',
  });
  return statePaths(directory).kubeconfig;
}

const [side, ...loads] = process.argv.slice(2);
const registry = await startRegistry({ directory: resolve('registry') });
await pushImage(registry.url, 'library/tool', '1', await buildToolImage());
await pushImage(registry.url, 'pause', '3.6', await buildPause(resolve('pause')));
const start = side === 'troupe' ? startTroupeNode : startKubernetesNode;
const directory = resolve(STATE_DIRECTORY);
if (side === 'kubernetes') await prepareKubernetesNode(directory);
const before = { cpu: totalCpuSeconds(), ms: performance.now() };
const cluster = await Cluster.connect(await start(directory, registry.url));
await startClientPod(cluster);
const started = [
  { name: 'cluster-start', value: (performance.now() - before.ms) / 1_000, unit: 's' },
  { name: 'cluster-start-cpu', value: totalCpuSeconds() - before.cpu, unit: 's' },
];
await registry.stop();
console.log(`# ${side}: ${programVersions().join(', ')}; DNS at nice ${dnsNiceValue()}`);
const all: typeof LOADS = {
  ...LOADS,
  start: async () => started,
  'get-pods': async () => getPods(directory),
};
const figures: Figure[] = [];
for (const load of loads) figures.push(...(await all[load]!(cluster)));
writeFileSync(FIGURES_FILE, JSON.stringify(figures));
process.exit(0);
