// The class of the bytes that a user's program gets from the simulated adapters.
import { MemoryDnsSockets } from '../../../drivers/dns/memory-sockets.ts';
import { MemoryFiles } from '../../../drivers/files/memory.ts';
import { MemoryVolumes } from '../../../drivers/volumes/memory.ts';
import { simulatedBytes } from '../../../messaging/bytes.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';

const clock = new ManualClock();
const network = () => memoryNetwork({ clock, random: seededRandom(1) });
const plain = () => Uint8Array.of(1, 2, 3);

/** Each writes the bytes, and returns a function that reads them. */
const STORES: Record<string, (bytes: Uint8Array) => Promise<() => Promise<Uint8Array | undefined>>> = {
  async 'a file'(bytes) {
    const files = new MemoryFiles();
    await files.write('a', bytes);
    return () => files.read('a');
  },
  async 'a range of a file'(bytes) {
    const files = new MemoryFiles();
    await files.write('a', bytes);
    return () => files.readRange('a', 0, 9);
  },
  async 'a volume'(bytes) {
    const volumes = new MemoryVolumes();
    await volumes.writeFile('a', bytes, 0o600);
    return () => volumes.readTail('a', 9);
  },
  async 'a bucket'(bytes) {
    const bucket = await network().store('a').bucket('b', { history: 1 });
    await bucket.put('a', bytes);
    return async () => (await bucket.get('a'))?.value;
  },
};

beforeAll(() => {
  simulatedBytes.areBuffers = false;
});
afterAll(() => {
  simulatedBytes.areBuffers = true;
});

describe.each([
  ['a plain array', plain],
  ['a Buffer', () => Buffer.from(plain())],
])('given %s', (_, create) => {
  test.each(Object.keys(STORES))('%s gives copies of the same class', async (name) => {
    const written = create();
    const read = await clock.until(STORES[name]!(written));
    for (const bytes of [written, await clock.until(read())]) bytes!.fill(0);
    expect(await clock.until(read())).toStrictEqual(create());
  });

  test('DNS sockets give the same class', async () => {
    const sockets = new MemoryDnsSockets(clock);
    const server = { address: '10.0.0.1', port: 53 };
    await sockets.listen(server, async (bytes) => bytes);
    const request = { server, bytes: create(), timeoutMs: 50, isAnswer: () => true };
    expect(await sockets.exchange({ ...request, way: 'udp' })).toStrictEqual(create());
  });

  test('the bus gives a plain array', async () => {
    const bus = network().bus('a');
    bus.subscribe('echo', (message) => message.respond(message.data));
    const { data } = await clock.until(bus.request('echo', create(), { timeoutMs: 50 }));
    expect(data).toStrictEqual(plain());
  });
});
