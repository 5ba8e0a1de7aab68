// A node closes a pod's relayed connection to the Kubernetes API when the host that serves it falls silent.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { acceptTunnels } from '../../../daemon/gateway/in-cluster.ts';
import { RealApiRelay } from '../../../drivers/network/api-relay.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { silentTrace } from '../../../messaging/system/trace.ts';

test.each([
  { servers: ['a', 'b', 'c'], openAfterMs: 4_000, closedAfterMs: 9_000 },
  { servers: ['a'], openAfterMs: 12_000, closedAfterMs: 18_000 },
])('with the servers $servers, within $closedAfterMs ms', async ({ servers, openAfterMs, closedAfterMs }) => {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom(1) });
  const gateway = createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(0, '127.0.0.1');
  await once(gateway, 'listening');
  const listener = { host: '127.0.0.1', port: (gateway.address() as AddressInfo).port };
  const stopHost = acceptTunnels({ bus: network.bus('host'), clock }, 'dev', listener);
  const world = { bus: network.bus('agent'), clock, trace: silentTrace } as never;
  const relay = new RealApiRelay(world, subjectsOf('dev').fromNode('n1').tunnel, async () => servers);
  const { ip, port } = await relay.open('127.0.0.0/24');
  const pod = connect(port, ip).on('error', () => {});
  const closed = once(pod, 'close');
  try {
    pod.write('ping');
    await once(pod, 'data');
    await clock.advance(60_000);
    network.faults = { onMessage: (from) => (from === 'host' ? 'drop' : 'deliver') };
    await clock.advance(openAfterMs);
    expect(pod.closed).toBe(false);
    await clock.advance(closedAfterMs - openAfterMs);
    await closed;
  } finally {
    relay.close();
    stopHost();
    gateway.close();
  }
});
