// A gateway calls the host of its own process without NATS.
import { startHost } from '../../../actors/host.ts';
import { clientOf } from '../../../client/index.ts';
import { HEADER, respondError } from '../../../messaging/envelope.ts';
import { LocalBus } from '../../../messaging/local-bus.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import type { Message } from '../../../messaging/ports.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';

const map = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });

function start() {
  const [clock, random] = [new ManualClock(), seededRandom(1)];
  const sent: string[] = [];
  const network = memoryNetwork({ clock, random });
  network.faults = {
    onMessage(_from, _to, subject) {
      if (!subject.includes('.beat.')) sent.push(subject);
      return 'deliver';
    },
  };
  const local = new LocalBus(network.bus('h1'), clock);
  const world = { clock, random, trace: silentTrace, store: network.store('h1') };
  return { clock, network, sent, local, world };
}

test('writes, reads and a long watch stay in the process', async () => {
  const { clock, sent, local, world } = start();
  await clock.until(startHost({ world: { ...world, bus: local.services }, cluster: 'dev', name: 'h1' }));
  const client = clientOf({ ...world, bus: local.client, cluster: 'dev' });
  await clock.advance(5_000);
  const seen: string[] = [];
  const watching = (async () => {
    for await (const { type, object } of client.watch('configmaps'))
      if (type === 'ADDED' && /^m/.test(object.metadata.name) && seen.push(object.metadata.name) === 300)
        return;
  })();
  await clock.advance(100);
  sent.length = 0;
  const names = Array.from({ length: 300 }, (_, index) => `m${index}`);
  for (let from = 0; from < names.length; from += 100) {
    await clock.until(Promise.all(names.slice(from, from + 100).map((name) => client.create(map(name)))));
    await clock.advance(40_000);
  }
  await clock.until(watching);
  expect(seen.toSorted()).toEqual(names.toSorted());
  const { items } = await clock.until(client.list('configmaps'));
  expect(items.filter(({ metadata }) => /^m/.test(metadata.name))).toHaveLength(300);
  // The others are messages between actors, and their replies.
  expect(sent.filter((subject) => /\.api\.|\.cancel$/.test(subject))).toEqual([]);
  expect(sent.length).toBeLessThan(10);
});

test('the service learns at once that its local client has left a stream', async () => {
  const { clock, sent, local } = start();
  const onCancel = jest.fn();
  const serve = (message: Message) => {
    local.services.subscribe(`${message.reply}.cancel`, onCancel);
    message.respond(Buffer.from('first'));
  };
  local.services.subscribe('feed', serve, { queue: 'q' });
  for await (const _ of local.client.stream('feed', new Uint8Array(), { idleMs: 0 })) break;
  await clock.advance(100);
  expect([onCancel.mock.calls.length, sent]).toEqual([1, []]);
});

test('a client sends one copy of a slow local request, and uses its late reply', async () => {
  const { clock, sent, local, world } = start();
  let copies = 0;
  const answerLate = (message: Message) => {
    copies += 1;
    clock.after(20_000, () => message.respond(Buffer.from(JSON.stringify(map('slow')))));
  };
  local.services.subscribe('troupe.dev.api.>', answerLate, { queue: 'q' });
  const client = clientOf({ ...world, bus: local.client, cluster: 'dev' });
  expect(await clock.until(client.create(map('slow')))).toMatchObject(map('slow'));
  expect(await clock.until(client.get('configmaps', 'slow'))).toMatchObject(map('slow'));
  expect([copies, sent]).toEqual([2, []]);
});

describe('another member of the queue group', () => {
  function group(onLocal: (message: Message) => void) {
    const started = start();
    const { clock, network, local } = started;
    const subscription = local.services.subscribe('work', onLocal, { queue: 'q' });
    network.bus('h2').subscribe('work', (message) => message.respond(Buffer.from('h2')), { queue: 'q' });
    const request = (id: string, data = new Uint8Array()) =>
      local.client.request('work', data, { timeoutMs: 500, headers: { 'Troupe-Id': id } });
    const isLocal = async (id: string) => {
      started.sent.length = 0;
      await clock.until(request(id).catch(() => {}));
      return !started.sent.includes('work');
    };
    return { ...started, subscription, request, isLocal };
  }

  test('can get the second copy of a request', async () => {
    const { request, isLocal } = group(() => {});
    void request('a').catch(() => {});
    expect(await isLocal('a')).toBe(false);
  });

  test.each([
    ['fails', (message: Message) => respondError(message, new TroupeError('UNAVAILABLE', 'reloading'))],
    ['does not reply', () => {}],
  ])('can get requests for a second after the local one %s', async (_, onLocal) => {
    const { clock, isLocal } = group(onLocal);
    expect([await isLocal('a'), await isLocal('b')]).toEqual([true, false]);
    await clock.advance(1_000);
    expect(await isLocal('c')).toBe(true);
  });

  test('gets no request because of a rejection, and all of them once the local one drains', async () => {
    const { clock, subscription, isLocal } = group((message) =>
      respondError(message, new TroupeError('NOT_FOUND', 'missing')),
    );
    expect([await isLocal('a'), await isLocal('b')]).toEqual([true, true]);
    await clock.until(subscription.drain());
    expect(await isLocal('c')).toBe(false);
  });

  test('sets the size limit of local requests too', async () => {
    const { local, request } = group((message) => message.respond(new Uint8Array()));
    const data = new Uint8Array(local.client.maxPayloadBytes + 1);
    await expect(request('a', data)).rejects.toMatchObject({ code: 'TOO_LARGE' });
  });
});

test('the timeout of a local request is reported in whole milliseconds', async () => {
  const { clock, local } = start();
  local.services.subscribe('silent', () => {}, { queue: 'hosts' });
  const options = { timeoutMs: 1_489.305, headers: { [HEADER.id]: 'r1' } };
  await expect(clock.until(local.client.request('silent', new Uint8Array(), options))).rejects.toThrow(
    'silent: no response within 1489 ms',
  );
});

test('closing the bus fails a local request, and leaves no timer that would delay the exit', async () => {
  const { clock, local } = start();
  local.services.subscribe('silent', () => {}, { queue: 'hosts' });
  const options = { timeoutMs: 10_000, headers: { [HEADER.id]: 'r1' } };
  const outcome = local.client.request('silent', new Uint8Array(), options).catch((error) => error);
  await clock.advance(1_500);
  await local.services.close();
  expect(clock.armed).toBe(0);
  expect(await outcome).toMatchObject({ code: 'TIMEOUT', message: expect.stringContaining('was closed') });
});
