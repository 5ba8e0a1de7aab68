// Machine × edit × rolling deploy × rollback × crash, with events from clients, outboxes and a stream in flight. Each
// accepted message is applied once, and each piece of outside work has one key. `SEED=7` replays one seed, and
// `SEEDS=200` runs more of them.
import { startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import { requestRollback } from '../../client/actor-rollback.ts';
import { encode } from '../../messaging/envelope.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { generateShapes, kindsOf, pick } from '../support/generated-releases.ts';
import { KernelWorld } from '../support/kernel-world.ts';

const { SEED, SEEDS = '12' } = process.env;
const seeds = SEED
  ? SEED.split(',').map(Number)
  : Array.from({ length: Number(SEEDS) }, (_, index) => index + 1);
const ACCOUNTS = ['a', 'b', 'c', 'd', 'e'];

test.each(seeds)(
  'seed %i',
  async (seed) => {
    const random = seededRandom(seed);
    const world = new KernelWorld();
    const { clock } = world;
    await world.host('h1');
    const { bus, store } = world.of('publisher');
    await jetStreamOf(store).createStream('EVENTS', ['events.*']);
    const api: any = world.client();
    const keys = new Map<string, Set<string>>();
    const shapes = generateShapes(random);
    const releases = shapes.map((shape) =>
      kindsOf(shape, clock, (work, key) => keys.set(work, (keys.get(work) ?? new Set()).add(key))),
    );
    const [Relay, Account] = releases[0]!;

    const outcomes = new Map<string, 'accepted' | 'refused' | 'unknown'>();
    let types = ['pay'];
    const sendOne = () => {
      const event = { type: pick(random, types), id: `m${outcomes.size}` };
      const [to, via] = [pick(random, ACCOUNTS), pick(random, ['client', 'outbox', 'stream'])];
      outcomes.set(event.id, via === 'stream' ? 'accepted' : 'unknown');
      if (via === 'stream') return bus.publish(`events.${to}`, encode(event));
      const sent =
        via === 'client'
          ? api.actor(Account, to).send(event)
          : api.actor(Relay, to).send({ type: 'forward', to, event });
      sent.then(
        (isHandled: boolean) => outcomes.set(event.id, isHandled ? 'accepted' : 'refused'),
        ({ code }: any) => outcomes.set(event.id, code === 'TIMEOUT' ? 'unknown' : 'refused'),
      );
    };
    let traffic = clock.after(0, function next() {
      sendOne();
      traffic = clock.after(300 + random.next() * 1_200, next);
    });

    const replicas: { release: number; hosts: Awaited<ReturnType<typeof startKindHosts>> }[] = [];
    let started = 0;
    const start = async (release: number) => {
      const name = `s${++started}`;
      const options = { world: world.of(name), cluster: 'spec', name, definitions: releases[release]! };
      replicas.push({ release, hosts: await clock.until(startKindHosts(options)) });
    };
    const prepareRollback = async () => {
      await clock.until(requestRollback(api, Account.kind, { version: 1, moves: { review: 'idle' } }));
      await clock.advance(3_000);
    };
    const pause = async () => {
      await clock.advance(500 + random.next() * 6_000);
      if (random.next() > 0.3) return;
      const [{ release, hosts }] = replicas.splice(replicas.indexOf(pick(random, replicas)), 1) as [any];
      hosts.crash();
      await clock.advance(random.next() * 8_000);
      // The last old replica of a deploy may find that the newer release has already taken over.
      await start(release).catch((error) => {
        expect([release, error.message]).toEqual([0, expect.stringContaining('troupe actor rollback')]);
        return replicas.some((one) => one.release === 1) ? undefined : start(1);
      });
    };
    const roll = async (release: number, onFirst: () => void) => {
      for (let isFirst = true; replicas.some((one) => one.release !== release); isFirst = false) {
        await start(release).catch(async (error) => {
          expect([release, error.message]).toEqual([0, expect.stringContaining('troupe actor rollback')]);
          await prepareRollback();
          await start(release);
        });
        if (isFirst) onFirst();
        await pause();
        const old = replicas.findIndex((one) => one.release !== release);
        if (old >= 0) await clock.until(replicas.splice(old, 1)[0]!.hosts.stop());
        await pause();
      }
    };

    await start(0);
    await start(0);
    await pause();
    await roll(1, () => {
      if (shapes[1].hasBonus) types.push('bonus');
      for (let count = 0; count < 16; count += 1) sendOne();
    });
    await clock.advance(8_000);
    const isRolledBack = random.next() < 0.7;
    if (isRolledBack) {
      await roll(0, () => {
        types = ['pay'];
      });
      if (shapes[1].hasReview) await prepareRollback();
    }
    traffic.cancel();
    await clock.advance(240_000);

    const { items } = await clock.until<any>(api.resource(Account).list());
    const all = (field: string): string[] => items.flatMap(({ status }: any) => status.context[field]);
    // After a rollback, no release is left that knows an event which was still on its way.
    const letters = (await clock.until<any>(api.list('deadletters'))).items.map(({ spec }: any) =>
      JSON.parse(spec.event),
    );
    expect(letters.filter(({ type }: any) => !isRolledBack || type !== 'bonus')).toEqual([]);
    const ended = [...all('applied'), ...letters.map(({ id }: any) => id)];
    const allowed = { accepted: [1], refused: [0], unknown: [0, 1] };
    const wrong = [...outcomes].filter(
      ([id, outcome]) => !allowed[outcome].includes(ended.filter((one) => one === id).length),
    );
    expect(wrong).toEqual([]);
    for (const { metadata, status } of items) {
      const { entries } = await clock.until<any>(api.actor(Account, metadata.name).readLog());
      expect(entries.slice(0, -1).map(({ value }: any) => value)).toEqual(status.context.applied);
    }
    expect(items.map(({ status }: any) => status.phase)).toEqual(items.map(() => 'idle'));
    expect([...keys].filter(([, used]) => used.size > 1)).toEqual([]);
    expect(new Set([...keys.values()].flatMap((used) => [...used])).size).toBe(keys.size);
    const charges = [...keys.keys()].filter((work) => work.startsWith('charge '));
    expect(
      all('charged')
        .map((id) => `charge ${id}`)
        .sort(),
    ).toEqual(charges.sort());
    expect(charges.length).toBeGreaterThan(5);
  },
  120_000,
);
