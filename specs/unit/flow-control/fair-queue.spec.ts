// The fair queue, the seats of priority levels, and the classification of requests.
import { FairQueue, type Release } from '../../../actors/flow-control/fair-queue.ts';
import { PriorityLevels } from '../../../actors/flow-control/priority-levels.ts';
import { ManualClock, seededRandom } from '../../../messaging/memory/index.ts';
import type { Attributes } from '../../../schemas/access/attributes.ts';
import { ADMINISTRATOR, AUTHENTICATED, serviceAccountUser } from '../../../schemas/access/user.ts';
import { FlowClassifier, type LevelLimits } from '../../../schemas/flow-control/classifier.ts';
import { flowSchemaOf, levelOf } from '../../support/flow-control.ts';

const WAIT = { maxWaitMs: 1_000 };
const TOO_MANY = { code: 'TOO_MANY_REQUESTS', details: { retryAfterSeconds: 1 } };

function queueOf(capacity: number, flowQueue = 100, levelQueue = 1_000) {
  const clock = new ManualClock();
  const lengths = () => ({ flowQueue, levelQueue });
  return { clock, queue: new FairQueue({ clock, subject: 'things', capacity: () => capacity, lengths }) };
}

function takeAll(queue: FairQueue, flow: string): Release[] {
  const held: Release[] = [];
  try {
    for (;;) held.push(queue.take(flow, 1));
  } catch {
    return held;
  }
}

test('each flow leaves as much as it holds', () => {
  const { queue } = queueOf(16);
  expect([...'abcdef'].map((flow) => takeAll(queue, flow).length)).toEqual([8, 4, 2, 1, 1, 0]);
});

test('waiting flows take turns, however many claims each has', async () => {
  const { queue, clock } = queueOf(1);
  const order: string[] = [];
  const release = queue.take('first', 1);
  const served = [...'aaaabbc'].map(async (flow) => {
    const done = await queue.acquire(flow, 1, WAIT);
    order.push(flow);
    done();
  });
  release();
  await clock.until(Promise.all(served));
  expect(order.join('')).toBe('abcabaa');
});

test('a claim is rejected when its queue is full, it has waited too long, or it is cancelled', async () => {
  const { queue, clock } = queueOf(1, 2, 2);
  queue.take('a', 1);
  const cancel = new AbortController();
  const wait = (flow: string, signal?: () => AbortSignal) =>
    Promise.resolve(queue.acquire(flow, 1, { ...WAIT, signal })).catch((error) => error);
  const [cancelled, late] = [wait('a', () => cancel.signal), wait('a')];
  expect(() => wait('a')).toThrow('too many things');
  // The level is full too, but another flow can still queue one claim.
  const other = wait('b');
  expect(() => wait('b')).toThrow('too many things');
  cancel.abort();
  expect(await cancelled).toMatchObject(TOO_MANY);
  await clock.advance(1_000);
  expect([await late, await other, queue.waiting]).toMatchObject([TOO_MANY, TOO_MANY, 0]);
});

test.each([1, 2, 3, 4, 5])('seed %d: the capacity holds, and everything is returned', async (seed) => {
  const random = seededRandom(seed);
  const { queue, clock } = queueOf(20, 30);
  let [most, served] = [0, 0];
  const client = async () => {
    await clock.sleep(random.below(500));
    const release = await queue.acquire(`f${random.below(6)}`, 1 + random.below(3), WAIT);
    most = Math.max(most, queue.used);
    served += 1;
    await clock.sleep(random.below(200));
    release();
    release();
  };
  await clock.until(Promise.allSettled(Array.from({ length: 400 }, client)));
  expect(most).toBeLessThanOrEqual(20);
  expect(served).toBeGreaterThan(50);
  expect([queue.used, queue.waiting]).toEqual([0, 0]);
});

test('a level borrows unused lendable seats up to its limit, and a lender keeps its own', async () => {
  const levels = new PriorityLevels(new ManualClock(), () => {});
  const level = (name: string, more: Partial<LevelLimits>) =>
    levels.queueOf({
      name,
      seats: 4,
      lendable: 0,
      borrowable: 0,
      pool: 3,
      flowQueue: 1,
      levelQueue: 1,
      ...more,
    });
  const fill = (queue: FairQueue) => [...'abcdefgh'].flatMap((flow) => takeAll(queue, flow));
  const modest = fill(level('modest', { borrowable: 1 }));
  const greedy = level('greedy', { borrowable: 100 });
  expect([modest.length, fill(greedy).length]).toEqual([5, 6]);
  const waiting = greedy.acquire('z', 1, WAIT);
  modest[0]!();
  await waiting;
  expect([greedy.used, fill(level('lender', { lendable: 3 })).length]).toEqual([7, 4]);
});

describe('classification', () => {
  const ann = { username: 'ann', groups: ['dev', AUTHENTICATED] };
  const pods: Attributes = { verb: 'list', resource: 'pods', namespace: 'a' };
  const lease = { verb: 'update', group: 'coordination.k8s.io', resource: 'leases', namespace: 'a' };

  test.each([
    [ADMINISTRATOR, pods, 'exempt/', undefined],
    [ann, { verb: 'get', path: '/readyz/nats' }, 'probes/', undefined],
    [ann, pods, 'global-default/ann', 49],
    [serviceAccountUser('a', 'x'), pods, 'service-accounts/system:serviceaccount:a:x', 245],
    [serviceAccountUser('kube-system', 'x'), pods, 'kube-system-service-accounts/a', 98],
    [
      serviceAccountUser('kube-system', 'x'),
      lease,
      'system-leader-election/system:serviceaccount:kube-system:x',
      25,
    ],
    [{ username: 'system:node:n1', groups: ['system:nodes'] }, pods, 'system-nodes/system:node:n1', 74],
    [{ username: 'odd', groups: [] }, pods, 'catch-all/odd', 13],
  ])('the defaults put %j with %j in %s', (user, attributes, id, seats) => {
    const flow = new FlowClassifier().classify(user, attributes);
    expect([flow.id, flow.level?.seats]).toEqual([id, seats]);
  });

  test.each([
    [{}, true],
    [{ verb: 'get' }, false],
    [{ group: 'apps' }, false],
    [{ subresource: 'log' }, true],
    [{ subresource: 'status' }, false],
    [{ namespace: 'b' }, false],
    [{ namespace: '' }, false],
    [{ verb: 'get', path: '/metrics/hosts' }, true],
    [{ verb: 'get', path: '/metricsx' }, false],
  ])('a request that differs by %j matches: %s', (change, isMatch) => {
    const schema = flowSchemaOf('dev', 'exempt', {
      subjects: [{ kind: 'Group', group: { name: 'dev' } }],
      resourceRules: [
        { verbs: ['list'], apiGroups: [''], resources: ['pods', 'pods/log'], namespaces: ['a'] },
      ],
      nonResourceRules: [{ verbs: ['get'], nonResourceURLs: ['/metrics/*'] }],
    });
    const { id } = new FlowClassifier([schema]).classify(ann, { ...pods, ...change });
    expect(id).toBe(isMatch ? 'dev/ann' : 'global-default/ann');
  });

  test('a schema without its level is skipped, and names break a tie', () => {
    const subjects = [{ kind: 'User' as const, user: { name: '*' } }];
    const schemas = [flowSchemaOf('c', 'one', { subjects }), flowSchemaOf('b', 'one', { subjects })];
    const classifier = new FlowClassifier(
      [...schemas, flowSchemaOf('a', 'missing', { subjects })],
      [levelOf('one', 1, 7)],
    );
    expect(classifier.classify(ann, pods)).toMatchObject({
      id: 'b/ann',
      level: { seats: 3, borrowable: 0, flowQueue: 7 },
    });
  });
});
