// `versus-restate`: the same actors and loads against Troupe and against Restate, which is the baseline. Restate sends
// telemetry and looks for updates, so both sides run in a network namespace that has only loopback.
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Figure } from '../figures.ts';
import { nextChildMessage } from '../testbed.ts';
import type { RestatePrograms } from './restate-side.ts';

const ROOT = join(import.meta.dirname, '../../..');
const SERVER = '@restatedev/restate-server-linux-x64';
const SDK = '@restatedev/restate-sdk';
const VERSIONS = { [SERVER]: '1.8.1', [SDK]: '1.17.2' };
const RUN_MS = 3_600_000;

/** The child process prints the figures. */
export async function versusRestate(servers: 1 | 3): Promise<Figure[]> {
  console.log(`# Restate ${VERSIONS[SERVER]} and nats-server, ${servers} of each, which sync every write`);
  const program = join(import.meta.dirname, 'compare.js');
  const run = [process.execPath, program, JSON.stringify(install()), String(servers)];
  const isolated = ['--net', '--map-root-user', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh', ...run];
  const child = spawn('unshare', isolated, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  await nextChildMessage(child, 'the comparison', RUN_MS);
  return [];
}

/** `RESTATE_DIRECTORY` selects where the packages are installed. */
function install(): RestatePrograms {
  const directory =
    process.env.RESTATE_DIRECTORY ??
    join(ROOT, 'node_modules/.cache', `restate-${Object.values(VERSIONS).join('-')}`);
  const server = join(directory, 'node_modules', SERVER, 'bin/restate-server');
  if (!existsSync(server)) {
    mkdirSync(directory, { recursive: true });
    const packages = Object.entries(VERSIONS).map(([name, version]) => `${name}@${version}`);
    execFileSync('npm', ['install', '--prefix', directory, '--ignore-scripts', ...packages], {
      stdio: 'pipe',
    });
  }
  // The SDK needs Node.js 22.
  const node = String(execFileSync(process.execPath, [join(ROOT, 'setup/conda.mjs'), 'node-22']));
  return { server, node, directory };
}
