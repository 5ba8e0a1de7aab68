// A watch never skips an event: if one may have been lost, the watch fails and the client resumes.
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

const subjects = subjectsOf('spec');
const all = { plural: 'pods', namespace: '', name: '' };

async function watched(options: object = {}) {
  const world = new KernelWorld();
  const host = await world.host('h1');
  const bus = world.network.bus('watcher');
  const received: string[] = [];
  const headers = { [HEADER.options]: JSON.stringify(options) };
  const ended = (async () => {
    const stream = bus.stream(subjects.api('watch', all), encode({}), { idleMs: 0, headers });
    for await (const { data } of stream) {
      const { type, object } = decode(data) as any;
      received.push(`${type} ${object.metadata.name ?? ''}`);
    }
  })();
  const outcome = ended.then(
    () => 'ended',
    (error) => error.code as string,
  );
  await world.clock.advance(100);
  return { world, host, heard: received, outcome };
}

test('fails a watch with UNAVAILABLE when a disconnected host could not send an event', async () => {
  const { world, heard: received, outcome } = await watched();
  const client = world.client();
  world.network.faults = { onWatch: (name) => (name === 'h1' ? { delayMs: 1_000 } : 'ok') };
  await world.clock.until(client.create(podNamed('web')));
  world.network.faults = { ...world.network.faults, connected: (name) => name !== 'h1' };
  world.network.refresh();
  await world.clock.advance(2_000);
  world.network.faults = {};
  world.network.refresh();
  await world.clock.advance(2_000);
  expect(received).toEqual(['BOOKMARK ']);
  expect(await world.clock.until(outcome)).toBe('UNAVAILABLE');
});

test('fails a watch with UNAVAILABLE when its host stops', async () => {
  const { world, host, outcome } = await watched();
  await world.clock.until(host.stop());
  expect(await world.clock.until(outcome)).toBe('UNAVAILABLE');
});

test.each(['x', -1, 1.5, {}])('rejects a watch from the resourceVersion %j', async (resourceVersion) => {
  const { outcome } = await watched({ resourceVersion });
  expect(await outcome).toBe('BAD_REQUEST');
});

test('a watch from resourceVersion "0" starts with the current state', async () => {
  const { heard: received } = await watched({ resourceVersion: '0' });
  expect(received).toEqual(['BOOKMARK ']);
});

test('an object that leaves the selector is DELETED with its previous labels and the new version', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const client = world.client();
  const label = (app: string) =>
    world.clock.until(client.patch('pods', 'web', { metadata: { labels: { app } } }));
  await world.clock.until(client.create(podNamed('web')));
  const { resourceVersion } = (await label('old')).metadata;
  const deletions = async (name: string) => {
    const headers = { [HEADER.options]: JSON.stringify({ labelSelector: 'app=old', resourceVersion }) };
    const stream = world.network
      .bus(name)
      .stream(subjects.api('watch', all), encode({}), { idleMs: 0, headers });
    for await (const { data } of stream) {
      const { type, object } = decode(data) as any;
      if (type === 'DELETED') return object.metadata;
    }
  };
  const live = deletions('live');
  await world.clock.advance(100);
  const expected = { labels: { app: 'old' }, resourceVersion: (await label('new')).metadata.resourceVersion };
  expect(await world.clock.until(live)).toMatchObject(expected);
  expect(await world.clock.until(deletions('resumed'))).toMatchObject(expected);
});
