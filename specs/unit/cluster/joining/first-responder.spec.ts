// Several hosts can serve a request, and exactly one of them executes it.
import {
  requestFirstResponder,
  serveAddressedRequests,
} from '../../../../actors/cluster/joining/first-responder.ts';
import { decode, encode } from '../../../../messaging/envelope.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../../messaging/memory/index.ts';

function setup() {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom('reception') });
  const acted: string[] = [];
  const hosts = ['h1', 'h2', 'h3'].map((name) =>
    serveAddressedRequests(network.bus(name), 'ask.*', name, async (message) => {
      acted.push(name);
      message.respond(encode({ by: name }));
    }),
  );
  return { clock, acted, hosts, bus: network.bus('asker') };
}

test('exactly one host executes each request', async () => {
  const { acted, bus, clock } = setup();
  for (let turn = 1; turn <= 10; turn += 1) {
    const { by } = (await clock.until(requestFirstResponder(bus, 'ask.x', { a: 1 }, 5_000))) as {
      by: string;
    };
    expect([acted.length, acted.at(-1)]).toEqual([turn, by]);
  }
});

test('does not wait for hosts that do not respond', async () => {
  const { bus, clock, hosts } = setup();
  hosts[0]!.unsubscribe();
  hosts[2]!.unsubscribe();
  for (let turn = 0; turn < 5; turn += 1) {
    expect(await clock.until(requestFirstResponder(bus, 'ask.x', {}, 5_000))).toEqual({ by: 'h2' });
  }
});

test('one host serves a request that names no host', async () => {
  const { acted, bus, clock } = setup();
  const { data } = await clock.until(bus.request('ask.x', encode({}), { timeoutMs: 5_000 }));
  expect([acted.length, acted[0]]).toEqual([1, (decode(data) as { by: string }).by]);
  await clock.until(bus.request('ask.x', new TextEncoder().encode('rubbish'), { timeoutMs: 5_000 }));
  expect(acted.length).toBe(2);
});
