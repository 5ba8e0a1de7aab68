// A quota stays exact on several hosts, with crashes, lost writes and lagging views.
import { answerTo, withReservations } from '../../../actors/admission/quota/ledger.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

async function quotaOf(limit: number) {
  const world = new KernelWorld();
  const hosts = new Map<string, { crash(): void }>();
  for (const name of ['h1', 'h2', 'h3']) hosts.set(name, await world.host(name));
  const client = world.client();
  const { clock, network } = world;
  const [quotas, secrets] = [client.resource('resourcequotas'), client.resource('secrets')];
  await clock.until(
    quotas.create({ metadata: { name: 'team' }, spec: { hard: { secrets: String(limit) } } }),
  );
  await clock.advance(3_000);
  const used = async () => Number((await clock.until(quotas.get('team'))).status?.used?.secrets);
  const create = (name: string) => secrets.create({ metadata: { name } });
  return { clock, network, hosts, secrets, used, create };
}

test.each([1, 2, 3, 4])(
  'stored objects never exceed the quota, and it can be filled afterwards (seed %i) [long]',
  async (seed) => {
    const { clock, network, hosts, secrets, used, create } = await quotaOf(5);
    const random = seededRandom(seed);
    const stored = new Set<string>();
    let peak = 0;
    const bucket = await clock.until(network.store('spec').bucket('troupe_spec'));
    void (async () => {
      for await (const event of bucket.watch({ filter: 'secrets.default.*' })) {
        if (event.type === 'current') continue;
        stored[event.entry.operation === 'put' ? 'add' : 'delete'](event.entry.key);
        peak = Math.max(peak, stored.size);
      }
    })();
    let untilCrash = 3 + random.below(30);
    network.faults = {
      onWatch: (client) =>
        client !== 'spec' && random.below(10) === 0 ? { delayMs: random.below(300) } : 'ok',
      onWrite(host, _bucket, key) {
        if (!/^(secrets|resourcequotas)\./.test(key)) return 'ok';
        if (--untilCrash === 0) clock.after(1, () => hosts.get(host)!.crash());
        return (['loseRequest', 'loseReply'] as const)[random.below(40)] ?? { delayMs: random.below(50) };
      },
    };
    const churn = async (name: string) => {
      for (let round = 0; round < 4; round += 1) {
        await create(name).catch(() => {});
        await clock.sleep(random.below(500));
        await secrets.delete(name).catch(() => {});
      }
    };
    const names = Array.from({ length: 12 }, (_, i) => `s${i}`);
    await clock.until(Promise.all(names.map(churn)));
    network.faults = {};
    await clock.advance(75_000);
    expect(await used()).toBe(stored.size);
    await clock.until(Promise.allSettled(names.map(create)));
    await clock.advance(1_000);
    expect([peak, stored.size, await used(), untilCrash <= 0]).toEqual([5, 5, 5, true]);
  },
);

test('a create whose host crashes after reserving the last unit succeeds on another host', async () => {
  const { clock, network, hosts, used, create } = await quotaOf(1);
  network.faults = {
    onWrite(host, _bucket, key) {
      if (key !== 'secrets.default.a') return 'ok';
      network.faults = { connected: (client) => client !== host };
      clock.after(1, () => {
        hosts.get(host)!.crash();
        network.refresh();
      });
      return 'loseRequest';
    },
  };
  await clock.until(create('a'));
  await clock.advance(1_000);
  expect(await used()).toBe(1);
  await expect(clock.until(create('b'))).rejects.toThrow('exceeded quota');
});

test('concurrent creates share the commits of their quota, and only those that fit succeed', async () => {
  const { clock, network, used, create } = await quotaOf(50);
  let commits = 0;
  network.faults = {
    onWrite(_host, _bucket, key) {
      if (key.startsWith('resourcequotas.')) commits += 1;
      return { delayMs: 2 };
    },
  };
  const results = await clock.until(
    Promise.allSettled(Array.from({ length: 60 }, (_, i) => create(`s${i}`))),
  );
  await clock.advance(1_000);
  const refusals = results.flatMap((result) => (result.status === 'rejected' ? result.reason.message : []));
  expect(refusals).toEqual(Array(10).fill(expect.stringContaining('exceeded quota: team')));
  expect(await used()).toBe(50);
  expect(commits).toBeLessThanOrEqual(12);
});

test('an object that is deleted before its quota has counted it frees its share', async () => {
  const { clock, secrets, used, create } = await quotaOf(1);
  for (const name of ['a', 'b', 'c']) await clock.until(create(name).then(() => secrets.delete(name)));
  await clock.advance(500);
  expect(await used()).toBe(0);
});

test('a repeated request grants only the charges that were stored', () => {
  const charge = (token: string) => ({
    token,
    generation: 1,
    key: `secrets.default.${token}`,
    replaces: 0,
    requestId: token,
    amounts: { secrets: '1' },
  });
  const request = { type: 'quota.reserve' as const, ...charge('a'), more: [charge('b')] };
  const object = { metadata: { name: 'team', generation: 1 }, spec: { hard: { secrets: '2' } } };
  const count = (secrets: string) => ({ generation: 1, revision: 1, used: { secrets } });
  const reservations = withReservations(request, { object, count: count('1'), reservations: [] } as never, 0);
  expect(answerTo(request, { object, count: count('0'), reservations } as never)).toEqual({
    granted: true,
    more: [{ granted: false }],
  });
});
