// A login that reaches a real nats-server after its authentication timeout.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

test.each([
  [2, 'right', 3, /^connected$/],
  [Infinity, 'right', 3, /^UNAVAILABLE: .* exceeded the server's authentication timeout/],
  [1, 'wrong', 2, /^UNAUTHORIZED: .* rejected the credentials/],
])(
  'with %d slow handshakes and the %s password, the client connects %d times',
  async (slow, pass, expected, outcome) => {
    await using server = await userNats(
      `${JETSTREAM}\nauthorization { user: app, password: right, timeout: 2 }`,
    );
    let connections = 0;
    const proxy = createServer((client) => {
      const upstream = connect(Number(new URL(server.url).port), '127.0.0.1').on('error', () => {});
      upstream.pipe(client.on('error', () => {}));
      if (++connections > slow) client.pipe(upstream);
      else client.resume();
    }).listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    const servers = `nats://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
    const result = await connectNats({
      ...ports,
      servers,
      name: 'spec',
      user: 'app',
      pass,
      connectTimeoutMs: 30_000,
    }).then(
      (nats) => nats.close().then(() => 'connected'),
      ({ code, message }) => `${code}: ${message}`,
    );
    proxy.close();
    expect([result, connections]).toEqual([expect.stringMatching(outcome), expected]);
  },
  60_000,
);
