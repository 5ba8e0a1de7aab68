// What the door reads while nobody can say what is newest: what its host has seen, marked as such; never that something is
// not there, and nothing from a host that was not listening.
import { hasCode } from '../../../schemas/errors.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

const AGED = /^the store is not responding: serving cached data at resource version \d+$/;

/** A host, a pod, and a store that answers no question any more. */
async function leaderless() {
  const world = new KernelWorld();
  await world.host('h1');
  const warnings: string[] = [];
  const client = world.client('client', (warning) => warnings.push(warning));
  const made = await world.clock.until(client.create(podNamed('web')));
  await world.clock.advance(100);
  world.network.faults = { onRead: () => 'lose' };
  return { world, client, warnings, made };
}

const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'answered',
    (error: unknown) => (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'NOT_FOUND') ? error.code : String(error)),
  );

test('an object that was seen is shown as it was seen, and said to be old', async () => {
  const { world, client, warnings, made } = await leaderless();
  const since = world.clock.monotonic();
  const found = await world.clock.until(client.get('pods', 'default/web'));
  expect(world.clock.monotonic() - since).toBeLessThan(3_000);
  expect(found.metadata.uid).toBe(made.metadata.uid);
  expect(warnings).toEqual([expect.stringMatching(AGED)]);
});

test('who asks while others wait in vain is told sooner; once the store answers, it is waited for again', async () => {
  const { world, client, warnings } = await leaderless();
  const tookMs = async () => {
    const since = world.clock.monotonic();
    await world.clock.until(client.get('pods', 'default/web'));
    return world.clock.monotonic() - since;
  };
  expect(await tookMs()).toBeGreaterThanOrEqual(1_000);
  expect(await tookMs()).toBeLessThan(300);
  expect(warnings).toHaveLength(2);
  world.network.faults = {};
  await tookMs();
  await world.clock.advance(10_000);
  world.network.faults = { onRead: () => 'lose' };
  expect(await tookMs()).toBeGreaterThanOrEqual(1_000);
});

test('a list goes on, and says so; a watch begins with what was seen', async () => {
  const { world, client, warnings } = await leaderless();
  const { items } = await world.clock.until(client.list('pods'));
  expect(items.map(({ metadata }) => metadata.name)).toEqual(['web']);
  expect(warnings).toEqual([expect.stringMatching(AGED)]);
  const first = client.watch('pods', {})[Symbol.asyncIterator]();
  expect((await world.clock.until(first.next())).value).toMatchObject({ type: 'ADDED' });
  const ended = first.return?.(undefined);
  if (ended) await world.clock.until(ended);
});

test('that something is not there is never told from memory', async () => {
  const { world, client, warnings } = await leaderless();
  const absent = codeOf(client.get('pods', 'default/other'));
  expect(['UNAVAILABLE', 'TIMEOUT']).toContain(await world.clock.until(absent));
  expect(warnings).toEqual([]);
});

test('once the store answers again, what it says counts', async () => {
  const { world, client, warnings } = await leaderless();
  world.network.faults = {};
  await world.clock.until(client.get('pods', 'default/web'));
  expect(await world.clock.until(codeOf(client.get('pods', 'default/other')))).toBe('NOT_FOUND');
  expect(warnings).toEqual([]);
});

test('a leader that does not know yet that it was deposed is asked again', async () => {
  const { world, client, warnings, made } = await leaderless();
  let asked = 0;
  world.network.faults = {
    onRead: () => {
      asked += 1;
      return asked <= 3 ? 'before' : 'ok';
    },
  };
  const found = await world.clock.until(client.get('pods', 'default/web'));
  expect([asked, found.metadata.uid]).toEqual([4, made.metadata.uid]);
  expect(warnings).toEqual([]);
});

test('a host that knows that it is behind catches up before it lists', async () => {
  const { world, client, warnings } = await leaderless();
  world.network.faults = { onWatch: () => ({ delayMs: 2_500 }) };
  await world.clock.until(client.delete('pods', 'default/web', { gracePeriodSeconds: 0 }));
  expect((await world.clock.until(client.list('pods'))).items).toEqual([]);
  expect(warnings).toEqual([]);
});

test('a host that does not hear itself tells nothing from memory', async () => {
  const { world, client, warnings } = await leaderless();
  world.network.faults = {
    onRead: () => 'lose',
    onMessage: (from, to, subject) =>
      from === 'h1' && to === 'h1' && subject.includes('.host.') ? 'drop' : 'deliver',
  };
  await world.clock.advance(10_000);
  expect(['UNAVAILABLE', 'TIMEOUT']).toContain(
    await world.clock.until(codeOf(client.get('pods', 'default/web'))),
  );
  expect(warnings).toEqual([]);
});

test('nor does it pass on a write that came while it was away, and may have been done and undone since', async () => {
  const { world, client } = await leaderless();
  world.network.faults = {};
  await world.host('h2');
  await world.clock.advance(10_000);
  const asked: string[] = [];
  world.network.faults = {
    onMessage: (from, to, subject) => {
      if (from === 'h1' && subject.includes('.mail.')) asked.push(subject);
      return from === 'h1' && to === 'h1' && subject.includes('.host.') ? 'drop' : 'deliver';
    },
  };
  await world.clock.advance(3_600);
  for (let number = 0; number < 20; number += 1) {
    await world.clock.until(client.create(podNamed(`late-${number}`)));
  }
  expect(asked).toEqual([]);
});
