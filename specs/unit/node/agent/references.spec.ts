import { Wire } from '../../../../actors/node/agent/api/wire.ts';
import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { ClusterReferences } from '../../../../actors/node/agent/references/cluster.ts';
import { RememberedReferences } from '../../../../actors/node/agent/references/remembered.ts';
import { encode, respondError } from '../../../../messaging/envelope.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { memoryNetwork } from '../../../../messaging/memory/network.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';
import { parseApi, subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import { TroupeError } from '../../../../schemas/errors.ts';

const settings = { plural: 'configmaps', namespace: 'default', name: 'settings.v1' } as const;

/** A cluster that holds at most one ConfigMap, and counts how often it is asked for it. */
function scene() {
  const clock = new ManualClock();
  const random = seededRandom('references');
  const away = new Set<string>();
  const network = memoryNetwork({ clock, random, faults: { connected: (client) => !away.has(client) } });
  const subjects = subjectsOf('dev');
  const host = network.bus('host');
  const held: { version: number; immutable?: boolean } = { version: 0 };
  let asked = 0;
  host.subscribe(subjects.fromNodes.api, (message) => {
    asked += 1;
    const { verb, plural, namespace, name } = parseApi(message.subject);
    expect({ verb, plural, namespace, name }).toEqual({ verb: 'get', ...settings });
    if (held.version === 0) respondError(message, new TroupeError('NOT_FOUND', 'configmaps "x" not found'));
    else {
      const metadata = { name, namespace, resourceVersion: String(held.version) };
      message.respond(encode({ apiVersion: 'v1', kind: 'ConfigMap', metadata, immutable: held.immutable }));
    }
  });
  const bus = network.bus('agent');
  const world = { clock, random, bus, store: network.store('agent'), trace: silentTrace };
  const limits = AGENT_LIMITS;
  const wire = new Wire({ world, cluster: 'dev', node: 'n1', shards: 64, limits });
  const references = new ClusterReferences({ wire, bus, clock, random, limits });
  return {
    clock,
    references,
    held,
    asked: () => asked,
    announce: (fact: string) => host.publish(subjects.fact(settings, fact), encode({})),
    reachable(isReachable: boolean) {
      if (isReachable) away.delete('agent');
      else away.add('agent');
      network.refresh();
    },
    get: () => clock.until(references.get(settings)),
  };
}

test('get gives the object, undefined when there is none, and UNAVAILABLE when the cluster is away', async () => {
  const { held, get, reachable } = scene();
  expect(await get()).toBeUndefined();
  held.version = 3;
  expect((await get())?.metadata.resourceVersion).toBe('3');
  reachable(false);
  await expect(get()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test('whoever follows hears of each fact at once, and no more after it has ended', async () => {
  const { references, clock, announce } = scene();
  const heard: string[] = [];
  const ends = ['a', 'b'].map((who) => references.follow(settings, () => heard.push(who)));
  announce('created');
  await clock.advance(10);
  expect(heard).toEqual(['a', 'b']);
  ends[0]!();
  announce('deleted');
  await clock.advance(10);
  expect(heard).toEqual(['a', 'b', 'b']);
  ends[1]!();
  announce('created');
  await clock.advance(100_000);
  expect(heard).toEqual(['a', 'b', 'b']);
});

test('a change whose fact was lost is found within 45 s, with one question for all that follow', async () => {
  const { references, held, clock, get, asked } = scene();
  let heard = 0;
  const ends = [1, 2, 3].map(() => references.follow(settings, () => (heard += 1)));
  await get();
  held.version = 7;
  await clock.advance(45_000);
  expect(heard).toBe(3);
  held.version = 0;
  await clock.advance(45_000);
  expect(heard).toBe(6);
  const before = asked();
  await clock.advance(300_000);
  expect(heard).toBe(6);
  expect(asked() - before).toBeGreaterThanOrEqual(6);
  expect(asked() - before).toBeLessThanOrEqual(20);
  for (const end of ends) end();
  const last = asked();
  await clock.advance(100_000);
  expect(asked()).toBe(last);
});

test('one that comes later and sees a change lets all others know', async () => {
  const { references, held, clock, get } = scene();
  let heard = 0;
  references.follow(settings, () => (heard += 1));
  await get();
  held.version = 4;
  references.follow(settings, () => (heard += 10));
  await get();
  expect(heard).toBe(11);
  await clock.advance(100_000);
  expect(heard).toBe(11);
  references.stop();
});

test('after a reconnection it asks within seconds', async () => {
  const { references, held, clock, get, reachable } = scene();
  let heard = 0;
  references.follow(settings, () => (heard += 1));
  await get();
  reachable(false);
  held.version = 2;
  await clock.advance(200_000);
  expect(heard).toBe(0);
  reachable(true);
  references.hurry();
  await clock.advance(2_100);
  expect(heard).toBe(1);
  references.stop();
});

test('an immutable object is asked for once, until a fact says that it is another', async () => {
  const { references, held, clock, get, asked, announce } = scene();
  Object.assign(held, { version: 1, immutable: true });
  let heard = 0;
  references.follow(settings, () => (heard += 1));
  await get();
  await get();
  await clock.advance(600_000);
  expect(asked()).toBe(1);
  held.version = 9;
  announce('created');
  await clock.advance(10);
  expect(heard).toBe(1);
  expect((await get())?.metadata.resourceVersion).toBe('9');
  references.stop();
});

test('while the cluster is away a pod gets what it read last; what it never read is refused', async () => {
  const { references, held, clock, reachable } = scene();
  const [known, fresh] = [new RememberedReferences(references), new RememberedReferences(references)];
  held.version = 5;
  await clock.until(known.get(settings));
  reachable(false);
  expect((await clock.until(known.get(settings)))?.metadata.resourceVersion).toBe('5');
  await expect(clock.until(fresh.get(settings))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  reachable(true);
  held.version = 0;
  expect(await clock.until(known.get(settings))).toBeUndefined();
});

test('whoever waits for a change hears of one that came before the wait began, and may give up', async () => {
  const { references, held, clock, announce } = scene();
  const known = new RememberedReferences(references);
  await clock.until(known.get(settings));
  held.version = 2;
  expect(await clock.until(known.changed([settings], new AbortController().signal))).toBe(true);
  const until = new AbortController();
  const waited = known.changed([settings], until.signal);
  announce('changed');
  await clock.advance(1_000);
  until.abort();
  expect(await waited).toBe(false);
  references.stop();
});
