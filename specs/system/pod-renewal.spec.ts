// A pod's credential is renewed while a real nats-server is slow to accept connections.
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { PodConnection } from '../../library/pod/connection.ts';
import { credsText, newSeeds, newUser, userJwt } from '../../messaging/nats/trust.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

/** Longer than a first attempt waits for one of several servers. */
const GREETING_MS = 2_500;

test('a renewal that has timed out gives the servers more time', async () => {
  await using server = await userNats(JETSTREAM);
  const proxies = [1, 2].map(() =>
    createServer(async (socket) => {
      socket.on('error', () => {});
      await sleep(GREETING_MS);
      if (socket.destroyed) return;
      pipeline(socket, connect(Number(new URL(server.url).port), '127.0.0.1'), socket, () => {});
    }).listen(0, '127.0.0.1'),
  );
  await Promise.all(proxies.map((proxy) => once(proxy, 'listening')));
  const directory = mkdtempSync(join(tmpdir(), 'troupe-renewal-'));
  const [context, creds] = [join(directory, 'context.json'), join(directory, 'pod.creds')];
  const issue = async (url: string) => {
    const { publicKey, seed } = newUser();
    const jwt = await userJwt(newSeeds(), { name: 'pod', publicKey, permissions: undefined });
    writeFileSync(context, JSON.stringify({ url, creds, inbox_prefix: '_INBOX' }));
    writeFileSync(creds, credsText(jwt, seed));
  };
  await issue(server.url);
  const log = jest.fn();
  const ports = { clock: systemClock(), random: systemRandom(), trace: { ...silentTrace, log }, name: 'pod' };
  const pod = await PodConnection.open(context, ports);
  try {
    const moveTo = jest.spyOn(pod.bus, 'moveTo');
    await issue(proxies.map((proxy) => `127.0.0.1:${(proxy.address() as AddressInfo).port}`).join());
    await until('the pod has new connections', () => moveTo.mock.calls[0], 45_000);
    await moveTo.mock.results[0]!.value;
    expect(pod.bus.status).toBe('connected');
    expect(log.mock.calls.filter(([level]) => level === 'warn')).toEqual([
      [
        'warn',
        expect.stringContaining('renewed credential'),
        { message: expect.stringContaining('is slow') },
      ],
    ]);
  } finally {
    await pod.close();
    for (const proxy of proxies) proxy.close();
    rmSync(directory, { recursive: true });
  }
});
