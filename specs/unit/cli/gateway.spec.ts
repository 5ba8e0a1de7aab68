// The Kubernetes API gateway of a host. It opens as soon as it can, reuses its previous port, and closes with the host.

import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { type RunningHost, startHost } from '../../../actors/host.ts';
import { parseTlsSans } from '../../../cli/gateway/flag.ts';
import { forgetNames } from '../../../daemon/gateway/alternative-names.ts';
import { openGateway } from '../../../daemon/gateway/open.ts';
import { waitForGateway } from '../../../daemon/gateway/readiness.ts';
import { type StateDirectory, statePaths } from '../../../daemon/state/state-directory.ts';
import { memoryNetwork } from '../../../messaging/memory/index.ts';
import type { Trace, World } from '../../../messaging/ports.ts';
import { systemClock, systemRandom } from '../../../messaging/system/index.ts';
import { isApiValidFor } from '../../support/api-certificate.ts';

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

describe('--tls-san', () => {
  const parsed = (...tlsSan: string[]) => parseTlsSans({ tlsSan }, 'up');

  /** Starts the gateway of a host with its own directory and the same keys. */
  async function openHost(name: string, names?: string[]) {
    const own = statePaths(join(paths.directory, name));
    mkdirSync(own.directory, { recursive: true });
    writeFileSync(own.plan, readFileSync(paths.plan));
    writeFileSync(own.apiKey, 'the same secret');
    rmSync(own.kubeconfig, { force: true });
    const { signal } = new AbortController();
    const options = { directory: own.directory, cluster: 'dev', world, view: host.kernel.view, signal };
    const gateway = openGateway({ ...options, names: names && { host: name, names } })!;
    await waitForGateway(own, clock, signal);
    const until = async (name: string, isValid: boolean) => {
      while ((await isApiValidFor(own.kubeconfig, name)) !== isValid) await clock.sleep(5);
    };
    return { until, [Symbol.asyncDispose]: () => gateway.stop() };
  }

  test('the names of one host reach earlier and later hosts, and outlast it until they are replaced or forgotten [long]', async () => {
    await using earlier = await openHost('h2');
    await earlier.until('api.example.com', false);
    await (await openHost('h1', parsed('API.example.com, 192.0.2.9', '2001:db8::9', '*.lb.example')))[
      Symbol.asyncDispose
    ]();
    await using later = await openHost('h3', ['h3.example.com']);
    for (const name of ['api.example.com', '192.0.2.9', '2001:db8::9', 'a.lb.example', 'h3.example.com'])
      for (const one of [earlier, later]) await one.until(name, true);

    await (await openHost('h1', ['new.example.com']))[Symbol.asyncDispose]();
    await earlier.until('api.example.com', false);
    await earlier.until('new.example.com', true);

    await forgetNames(host.kernel.bucket);
    await earlier.until('new.example.com', false);
    await earlier.until('h3.example.com', true);
    expect(logged.filter((line) => line.includes('cannot'))).toEqual([]);
  });

  test.each([
    ...['https://lb', 'lb:6443', '10.0.0.0/8', '[::1]', 'fe80::1%eth0'].map((name) => [
      name,
      'without a scheme, port',
    ]),
    ...[
      '',
      'a,',
      'a b',
      'a_b',
      '-a',
      'a..b',
      '*',
      'a.*.b',
      '10.0.0.256',
      'bücher.example',
      'a'.repeat(64),
    ].map((name) => [name, 'or a DNS name']),
    ['0.0.0.0', 'the address that clients connect to'],
    [Array.from({ length: 33 }, (_, index) => `h${index}`).join(), 'at most 32 names'],
  ])('refuses %j', (name, reason) => {
    expect(() => parsed(name!)).toThrow(reason);
  });
});
