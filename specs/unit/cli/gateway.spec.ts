// The Kubernetes API gateway of a host. It opens as soon as it can, reuses its previous port, and closes with the host.

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { type RunningHost, startHost } from '../../../actors/host.ts';
import { openGateway } from '../../../daemon/gateway/open.ts';
import { untilServed } from '../../../daemon/gateway/served.ts';
import { type Place, placeOf } from '../../../daemon/place.ts';
import { memoryNetwork } from '../../../messaging/memory/index.ts';
import type { Trace, World } from '../../../messaging/ports.ts';
import { systemClock, systemRandom } from '../../../messaging/system/index.ts';

const clock = systemClock();
let place: Place;
let said: string[];
let world: World;
let host: RunningHost;
beforeEach(async () => {
  place = placeOf(mkdtempSync(join(tmpdir(), 'troupe-gateway-')));
  writeFileSync(place.plan, JSON.stringify({ cluster: 'dev', bridge: 'none' }));
  said = [];
  const trace: Trace = { log: (_level, message) => void said.push(message), with: () => trace };
  const ports = { clock, random: systemRandom(), trace };
  const network = memoryNetwork(ports);
  world = { ...ports, bus: network.bus('h1'), store: network.store('h1') };
  host = await startHost({ world, cluster: 'dev', name: 'h1' });
});
afterEach(async () => {
  await host.stop();
  await world.bus.close();
  rmSync(place.directory, { recursive: true });
});

const open = (signal = new AbortController().signal) =>
  openGateway({ directory: place.directory, cluster: 'dev', world, signal })!;
const served = () => untilServed(place, clock, new AbortController().signal);
const portNow = () =>
  Number(parse(readFileSync(place.kubeconfig, 'utf8')).clusters[0].cluster.server.split(':')[2]);

test("keeps its port across restarts, and logs and waits while the port is in use", async () => {
  const first = open();
  expect(await served()).toBe(true);
  const port = portNow();
  await first.stop();
  rmSync(place.kubeconfig);
  const other = createServer();
  await new Promise<void>((resolve) => other.listen(port, '127.0.0.1', resolve));
  expect((other.address() as AddressInfo).port).toBe(port);
  const second = open();
  while (!said.includes('the Kubernetes API cannot be served yet')) await clock.sleep(5);
  expect(existsSync(place.kubeconfig)).toBe(false);
  await new Promise((resolve) => other.close(resolve));
  expect([await served(), portNow()]).toEqual([true, port]);
  await second.stop();
});

test("is not started on a host without the cluster keys", () => {
  const joined = { cluster: 'dev', bridge: 'none', joined: { role: 'host', name: 'h' } };
  writeFileSync(place.plan, JSON.stringify(joined));
  expect(open()).toBeUndefined();
  const { signal } = new AbortController();
  expect(openGateway({ directory: undefined, cluster: 'dev', world, signal })).toBeUndefined();
});

test("closes when its host fails, so that the process can exit", async () => {
  const ending = new AbortController();
  open(ending.signal);
  expect(await served()).toBe(true);
  const refused = () => {
    return new Promise((resolve) => {
      const socket = connect(portNow(), '127.0.0.1').on('error', () => resolve(true));
      socket.once('connect', () => resolve(socket.destroy() && false));
    });
  };
  expect(await refused()).toBe(false);
  ending.abort();
  while (!(await refused())) await clock.sleep(5);
});
