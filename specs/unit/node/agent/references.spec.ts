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

/** A fake API with at most one ConfigMap, which counts the requests for it. */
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

test("get returns the object, undefined if it is missing, and UNAVAILABLE if the cluster is unreachable", async () => {
  const { held, get, reachable } = scene();
  expect(await get()).toBeUndefined();
  held.version = 3;
  expect((await get())?.metadata.resourceVersion).toBe('3');
  reachable(false);
  await expect(get()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test("notifies each subscriber of every fact until it unsubscribes", async () => {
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

test("detects a change whose fact was lost within 45 s, with one request for all subscribers", async () => {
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

test("notifies all subscribers when a new subscriber's get sees a change", async () => {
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

test("polls within seconds after a reconnect", async () => {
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

test("fetches an immutable object once, until a fact shows that it was recreated", async () => {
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

test("while the cluster is unreachable, serves cached objects and fails for uncached ones", async () => {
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

test("`changed` detects a change that preceded the call, and can be aborted", async () => {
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
