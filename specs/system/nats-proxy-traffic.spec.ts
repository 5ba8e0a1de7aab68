// What the proxy allows as a reply subject, and what it counts, between nats.js and a real nats-server.
import { jetstream } from '@nats-io/jetstream';
import { Svcm } from '@nats-io/services';
import type { NatsConnection } from '@nats-io/transport-node';
import { newUser } from '../../messaging/nats/trust.ts';
import type { PodTraffic } from '../../schemas/protocols/nats-traffic.ts';
import { type ApplicationNats, applicationNats } from '../support/application-nats.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(60_000);

const WAIT = { timeout: 10_000 };
let nats: ApplicationNats;
let owner: NatsConnection;

const traffic = () => nats.proxy.trafficOf('pod')!;
const untilTraffic = (isDone: (one: PodTraffic) => unknown) =>
  until('the counts have changed', () => (isDone(traffic()) ? traffic() : undefined));
const api = async (verb: string, body?: object) =>
  (await owner.request(`${nats.privateApi}.${verb}`, JSON.stringify(body), WAIT)).json<any>();
const firstOf = async (messages: AsyncIterable<any>) => (await messages[Symbol.asyncIterator]().next()).value;

async function createOrders() {
  await api('STREAM.CREATE.ORDERS', { name: 'ORDERS', subjects: ['orders.*'], storage: 'memory' });
  const config = { durable_name: 'worker', ack_policy: 'explicit' };
  await api('CONSUMER.DURABLE.CREATE.ORDERS.worker', { stream_name: 'ORDERS', config });
}

beforeEach(async () => {
  nats = await applicationNats(newerServer);
  owner = await nats.owner();
});
afterEach(() => nats.stop());

describe('a reply subject', () => {
  const refusals = () => traffic().refusals.map(({ operation, subject }) => `${operation} ${subject}`);

  test('may be in the grant, but not among the subjects of JetStream or of Troupe', async () => {
    const pod = await nats.isolated({
      publish: ['ask', 'mine.*', 'é'],
      buckets: ['cache'],
      services: ['web'],
    });
    const seen: string[] = [];
    owner.subscribe('ask', { callback: (_, one) => void seen.push(one.reply!) });
    await owner.flush();
    const refused = [
      ...['other', 'mine', 'mine.a.b', 'mine.*', 'mine.>', '_INBOX.other.a', '$KV.cache.key', '$JS.FC.a'],
      ...['$JS.API.CONSUMER.CREATE.KV_cache.a', 'troupe.spec.svc.default.web'],
    ];
    for (const reply of [...refused, 'mine.a', 'é']) pod.publish('ask', '', { reply });
    await until('both have arrived', () => seen.includes('é') || undefined);
    expect([seen, refusals()]).toEqual([['mine.a', 'é'], refused.map((one) => `reply ${one}`)]);
  });

  test("of a caller gets the pod's reply if it is a private inbox, and not if it is a bucket's", async () => {
    const pod = await nats.isolated({ subscribe: ['ask'], publish: ['mine'] });
    pod.subscribe('ask', { callback: (_, one) => void one.respond('reply') });
    await pod.flush();
    const seen: string[] = [];
    for (const subject of ['$KV.>', 'payments.new', '_INBOX_other.a', 'mine'])
      owner.subscribe(subject, { callback: (_, one) => void seen.push(one.subject) });
    for (const reply of ['$KV.vault.key', 'payments.new']) owner.publish('ask', '', { reply });
    const answer = await owner.request('ask', '', { ...WAIT, reply: '_INBOX_shop.a', noMux: true });
    for (const subject of ['_INBOX_other.a', 'mine']) pod.publish(subject);
    await until('the last message has arrived', () => seen.includes('mine') || undefined);
    expect([answer.string(), seen]).toEqual(['reply', ['mine']]);
    expect(await untilTraffic((one) => one.refusals.length === 3)).toMatchObject({ requests: 3, replies: 1 });
    expect(refusals()).toEqual(
      ['$KV.vault.key', 'payments.new', '_INBOX_other.a'].map((one) => `publish ${one}`),
    );
  });

  test('of a caller takes no message from a pod that sends it before the proxy has read the request', async () => {
    const creds = await nats.substituteFor(await nats.credsOf({ subscribe: ['ask'] }, undefined, true));
    const [listener, sender] = [await nats.viaProxy(creds), await nats.viaProxy(creds)];
    const requests = listener.subscribe('ask');
    const seen: string[] = [];
    owner.subscribe('payments.new', { callback: (_, one) => void seen.push(one.string()) });
    await Promise.all([listener.flush(), owner.flush()]);
    owner.publish('ask', '', { reply: 'payments.new' });
    await firstOf(requests);
    sender.subscribe('_INBOX.pod.self');
    sender.publish('_INBOX.pod.self', '', { reply: 'payments.new' });
    sender.publish('payments.new', 'forged');
    await sender.flush();
    await owner.flush();
    expect([seen, refusals()]).toEqual([[], ['publish payments.new']]);
  });

  test("of a pull is in the inbox, or a pod could repeat another publisher's message", async () => {
    await createOrders();
    await owner.request('orders.paid', '', WAIT);
    const grant = { publish: ['orders.new'], streams: ['ORDERS/worker'] };
    const paid = async () =>
      (await api('STREAM.INFO.ORDERS', { subjects_filter: '>' })).state.subjects['orders.paid'];
    const pull = async (client: NatsConnection) => {
      client.publish('$JS.API.CONSUMER.MSG.NEXT.ORDERS.worker', '1', { reply: 'orders.new' });
      client.publish('$JS.ACK.ORDERS.worker.1.1.1.1.0', '+NXT', { reply: 'orders.new' });
      await client.flush();
    };
    await pull(await nats.isolated(grant));
    expect([await paid(), traffic().refusals]).toMatchObject([1, [{ subject: 'orders.new', count: 2 }]]);
    await pull(await nats.direct(grant));
    await until('the message is repeated without the proxy', async () => (await paid()) > 1 || undefined);
  });

  test('of a request can be passed on, from any connection, but not to JetStream for stored messages', async () => {
    await createOrders();
    const grant = { subscribe: ['front'], publish: ['back'], streams: ['ORDERS'] };
    const creds = await nats.substituteFor(await nats.credsOf(grant));
    const [listener, sender] = [await nats.viaProxy(creds), await nats.viaProxy(creds)];
    const requests = listener.subscribe('front')[Symbol.asyncIterator]();
    owner.subscribe('back', { callback: (_, one) => void one.respond('done') });
    const answers = owner.subscribe('answers');
    await Promise.all([listener.flush(), owner.flush()]);
    for (const reply of ['answers', '$KV.vault.key']) {
      owner.publish('front', '', { reply });
      await requests.next();
      sender.publish('back', '', { reply });
    }
    expect((await firstOf(answers)).string()).toBe('done');
    sender.publish('$JS.API.CONSUMER.MSG.NEXT.ORDERS.worker', '1', { reply: 'answers' });
    const push = JSON.stringify({ stream_name: 'ORDERS', config: { deliver_subject: 'answers' } });
    await expect(sender.request('$JS.API.CONSUMER.CREATE.ORDERS', push, WAIT)).rejects.toThrow(
      'deliver_subject',
    );
    expect(refusals()).toEqual(['reply $KV.vault.key', 'reply answers', 'deliver answers']);
    expect(traffic()).toMatchObject({ requests: 2, replies: 1, errors: 0 });
  });
});

test('a grant that ends with * allows no subscription that ends with >, although the server does', async () => {
  const grant = { subscribe: ['orders.*', 'mine.>'], advisories: ['ORDERS'] };
  const advisories = '$JS.EVENT.ADVISORY.CONSUMER.CREATED.ORDERS.>';
  const receivedBy = async (client: NatsConnection) => {
    const seen: string[] = [];
    for (const subject of ['orders.>', 'mine.>', advisories])
      client.subscribe(subject, {
        queue: 'q',
        callback: (error, one) => void seen.push(error?.name ?? one.subject),
      });
    await client.flush();
    for (const subject of ['orders.cards.4711', 'mine.a.b']) owner.publish(subject);
    await until('the last message has arrived', () => seen.includes('mine.a.b') || undefined);
    await client.close();
    return seen;
  };
  expect(await receivedBy(await nats.isolated(grant))).toEqual(['PermissionViolationError', 'mine.a.b']);
  expect(traffic().refusals).toMatchObject([{ operation: 'subscribe', subject: 'orders.>' }]);
  expect(await receivedBy(await nats.direct(grant))).toEqual(['orders.cards.4711', 'mine.a.b']);
});

test("counts a micro service's requests for its subscription, and discovery not for the pod", async () => {
  const pod = await nats.isolated({ subscribe: ['prices.*', '$SRV.>'] });
  const service = await new Svcm(pod as never).add({ name: 'prices', version: '1.0.0' });
  service.addEndpoint('get', {
    subject: 'prices.*',
    handler: (_, one) => void (one.subject === 'prices.bad' ? one.respondError(500, 'no') : one.respond('5')),
  });
  await pod.flush();
  for (const subject of ['prices.a', 'prices.b', 'prices.bad', '$SRV.PING'])
    await owner.request(subject, '', WAIT);
  const counts = { messages: 3, requests: 3, replies: 3, errors: 1, unanswered: 0 };
  const subscription = traffic().subscriptions.find(({ subject }) => subject === 'prices.*')!;
  expect(traffic()).toMatchObject({ ...counts, recent: counts, connections: 1, lost: undefined });
  expect(subscription).toMatchObject({ ...counts, queue: 'q', isOpen: true, failedAt: expect.any(Number) });
  expect(subscription.latency.buckets.reduce((sum, one) => sum + one)).toBe(3);
  await service.stop();
  await pod.flush();
  expect(traffic().subscriptions.filter(({ isOpen }) => isOpen)).toEqual([]);
});

test("counts a worker's deliveries and each sort of acknowledgement", async () => {
  await createOrders();
  for (let sent = 0; sent < 2; sent += 1) await owner.request('orders.new', '', WAIT);
  const pod = await nats.isolated({ streams: ['ORDERS/worker'] });
  const consumer = await jetstream(pod).consumers.get('ORDERS', 'worker');
  const first = (await consumer.next())!;
  first.working();
  await first.ackAck();
  (await consumer.next())!.nak();
  (await consumer.next())!.term('no');
  await pod.flush();
  const counts = { deliveries: 3, redeliveries: 1, acks: 1, naks: 1, terms: 1 };
  expect(traffic()).toMatchObject({ ...counts, requests: 0, messages: 0, subscriptions: [] });
  expect(traffic().consumers).toMatchObject([
    { stream: 'ORDERS', consumer: 'worker', isOpen: true, ...counts },
  ]);
  await pod.close();
  expect((await untilTraffic(({ lost }) => lost)).consumers).toMatchObject([{ isOpen: false }]);
});

test("records the server's refusals until the pod has connected again, and reports each change", async () => {
  const changes: string[][] = [];
  nats.proxy.onSubscribed = () =>
    changes.push(traffic().subscriptions.flatMap(({ subject, isOpen }) => (isOpen ? subject : [])));
  const pod = await nats.isolated({ subscribe: ['rate'] });
  for (const subject of ['rate', 'rätes"']) pod.subscribe(subject, { queue: 'q', callback() {} });
  await pod.flush();
  for (let sent = 0; sent < 2; sent += 1) pod.publish('audit');
  await pod.flush();
  expect(traffic().refusals).toMatchObject([
    { operation: 'subscribe', subject: 'rätes"', count: 1, isCurrent: true },
    { operation: 'publish', subject: 'audit', count: 2, isCurrent: true },
  ]);
  await until('the subscription is reported', () => changes[0]);
  await nats.proxy.closeConnections('pod');
  await until('its end is reported', () => changes[1]);
  expect([changes, traffic().lost?.by, traffic().refusals[0]!.isCurrent]).toEqual([
    [['rate'], []],
    'node',
    true,
  ]);
  await nats.isolated({ subscribe: ['rate'] });
  expect(traffic()).toMatchObject({
    lost: undefined,
    refusals: [{ isCurrent: false }, { isCurrent: false }],
  });
});

test('a refused subscription ends with its connection, if the pod stays connected', async () => {
  const creds = await nats.substituteFor(await nats.credsOf({ publish: ['a'] }));
  const [, command] = [await nats.viaProxy(creds), await nats.viaProxy(creds)];
  command.subscribe('_INBOX.wrong', { callback() {} });
  await command.flush();
  expect(traffic().refusals).toMatchObject([{ isCurrent: true }]);
  await command.close();
  expect((await untilTraffic((one) => one.connections === 1)).refusals).toMatchObject([{ isCurrent: false }]);
});

test('a lost connection keeps its time, and has the latest reason', async () => {
  const user = newUser();
  const creds = await nats.substituteFor(await nats.credsOf({ publish: ['a'] }, user));
  await nats.viaProxy(creds);
  await nats.publish(['applicationAccount'], { [user.publicKey]: 2 ** 32 });
  const { lost } = await untilTraffic((one) => one.lost);
  expect(lost).toMatchObject({ by: 'server', reason: expect.stringMatching(/Revoked/) });
  await expect(nats.viaProxy(creds)).rejects.toThrow();
  const refused = await untilTraffic((one) => one.lost?.reason === 'Authorization Violation');
  expect(refused).toMatchObject({ connections: 0, lost: { at: lost!.at } });
  nats.proxy.setServers({ servers: [] });
  await expect(nats.viaProxy(creds)).rejects.toThrow();
  expect(traffic().lost!.reason).toMatch('cannot reach NATS');
});
