// The Kubernetes API gateway of a host. It opens as soon as it can, reuses its previous port, and closes with the host.

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { type RunningHost, startHost } from '../../../actors/host.ts';
import { openGateway } from '../../../daemon/gateway/open.ts';
import { waitForGateway } from '../../../daemon/gateway/readiness.ts';
import { type StateDirectory, statePaths } from '../../../daemon/state-directory.ts';
import { memoryNetwork } from '../../../messaging/memory/index.ts';
import type { Trace, World } from '../../../messaging/ports.ts';
import { systemClock, systemRandom } from '../../../messaging/system/index.ts';

const clock = systemClock();
let paths: StateDirectory;
let logged: string[];
let world: World;
let host: RunningHost;
beforeEach(async () => {
  paths = statePaths(mkdtempSync(join(tmpdir(), 'troupe-gateway-')));
  writeFileSync(paths.plan, JSON.stringify({ cluster: 'dev', bridge: 'none' }));
  logged = [];
  const trace: Trace = { log: (_level, message) => void logged.push(message), with: () => trace };
  const ports = { clock, random: systemRandom(), trace };
  const network = memoryNetwork(ports);
  world = { ...ports, bus: network.bus('h1'), store: network.store('h1') };
  host = await startHost({ world, cluster: 'dev', name: 'h1' });
});
afterEach(async () => {
  await host.stop();
  await world.bus.close();
  rmSync(paths.directory, { recursive: true });
});

const open = (signal = new AbortController().signal) =>
  openGateway({ directory: paths.directory, cluster: 'dev', world, signal })!;
const served = () => waitForGateway(paths, clock, new AbortController().signal);
const currentPort = () =>
  Number(parse(readFileSync(paths.kubeconfig, 'utf8')).clusters[0].cluster.server.split(':')[2]);

test('keeps its port across restarts, and logs and waits while the port is in use', async () => {
  const first = open();
  expect(await served()).toBe(true);
  const port = currentPort();
  await first.stop();
  rmSync(paths.kubeconfig);
  const other = createServer();
  await new Promise<void>((resolve) => other.listen(port, '127.0.0.1', resolve));
  expect((other.address() as AddressInfo).port).toBe(port);
  const second = open();
  while (!logged.includes('the Kubernetes API cannot be served yet')) await clock.sleep(5);
  expect(existsSync(paths.kubeconfig)).toBe(false);
  await new Promise((resolve) => other.close(resolve));
  expect([await served(), currentPort()]).toEqual([true, port]);
  await second.stop();
});

test('is not started on a host without the cluster keys', () => {
  const joined = { cluster: 'dev', bridge: 'none', joined: { role: 'host', name: 'h' } };
  writeFileSync(paths.plan, JSON.stringify(joined));
  expect(open()).toBeUndefined();
  const { signal } = new AbortController();
  expect(openGateway({ directory: undefined, cluster: 'dev', world, signal })).toBeUndefined();
});

test('closes when its host fails, so that the process can exit', async () => {
  const hostFailure = new AbortController();
  open(hostFailure.signal);
  expect(await served()).toBe(true);
  const isRefused = () => {
    return new Promise((resolve) => {
      const socket = connect(currentPort(), '127.0.0.1').on('error', () => resolve(true));
      socket.once('connect', () => resolve(socket.destroy() && false));
    });
  };
  expect(await isRefused()).toBe(false);
  hostFailure.abort();
  while (!(await isRefused())) await clock.sleep(5);
});
