// What a host does for a service with a limited credential, which cannot reach JetStream or the store itself.
import { publishOnce } from '../../../actors/machines/outbox/publisher.ts';
import { relayPublishes, relayRequest } from '../../../actors/user-kinds/hosting/message-relay.ts';
import { relayedBus } from '../../../actors/user-kinds/hosting/relayed-bus.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { CHECKED_RELEASE, KIND_SET, SERVICE } from '../../../schemas/custom/definition.ts';
import { subjectsOverlap } from '../../../schemas/subject-overlap.ts';
import { meteredService } from '../../support/growth/service.ts';

const REFUSAL = { stream: 'ORDERS', error: { code: 400, description: 'message size exceeds maximum' } };

/** ORDERS has `orders.*`, and refuses each message after a subscriber has responded. */
function start(given: object = {}) {
  const { world, clock } = meteredService();
  const subjects = subjectsOf('dev');
  const grant: any = { kinds: [], publish: ['orders.paid', 'live'], ...given };
  const streamOf = async (subject: string) => (subjectsOverlap(subject, 'orders.*') ? 'ORDERS' : undefined);
  const store = { jetStream: { streamOf } };
  const host: any = { world: { ...world('host'), store }, subjects, limits: { shards: 1 } };
  const caller: any = { grant, user: { username: 'shop' } };
  const call = async (verb: string, parts: any[]) =>
    verb === 'request' ? [await relayRequest(host, caller, parts[0])] : relayPublishes(host, caller, parts);
  const own = world('service');
  const bus = relayedBus({ world: own, subjects, call } as any, grant);
  const { bus: others } = world('stream');
  others.subscribe('orders.*', (message) => {
    message.respond(encode({ hello: true }));
    clock.after(200, () => others.publish(message.reply!, encode(REFUSAL)));
  });
  const service: any = { world: { ...own, bus }, limits: { attemptTimeoutMs: 5_000 } };
  const publish = (subject: string) => clock.until(publishOnce(service, { subject, data: 'paid' }, 'id'));
  const lookUp = async (subject: string) => {
    const part = { head: { subject: '$JS.API.STREAM.NAMES' }, data: encode({ subject }) };
    return decode((await relayRequest(host, caller, part)).data!);
  };
  return { publish, lookUp, bus, others, subjects, clock };
}

test('a message without the option stream gets the refusal of its stream', async () => {
  const { publish } = start();
  expect((await publish('orders.paid'))?.message).toContain('message size exceeds maximum');
  expect(await publish('live')).toBeUndefined();
});

test('a service learns the name of a stream only for its own subjects', async () => {
  const { lookUp } = start();
  const answers = await Promise.all(['orders.paid', 'orders.>', 'live', 'other.>'].map(lookUp));
  expect(answers).toEqual([{ stream: 'ORDERS' }, { stream: '*' }, {}, {}]);
  await expect(lookUp('orders.secret')).rejects.toMatchObject({ code: 'FORBIDDEN' });
});

test.each([{ publish: [] }, { serviceAccount: 'shop' }])('with %j, it cannot look up', async (grant) => {
  await expect(start(grant).lookUp('orders.>')).rejects.toMatchObject({ code: 'FORBIDDEN' });
});

test('a definition keeps the annotations that the check of a release reads', async () => {
  const name = 'carts.actors.troupe.dev';
  const { bus, others, subjects, clock } = start({ kinds: [name] });
  const mailbox = subjects.mail(0, { plural: 'customresourcedefinitions', namespace: '', name });
  others.subscribe(mailbox, (message) => message.respond(message.data));
  const annotations = { [CHECKED_RELEASE]: '{}', [SERVICE]: 'shop', [KIND_SET]: 'digest' };
  const event = encode({ type: 'object.apply', body: { metadata: { annotations } } });
  const options = { timeoutMs: 1_000, headers: { [HEADER.from]: 'host' } };
  const { data } = await clock.until(bus.request(mailbox, event, options));
  expect(decode(data)).toMatchObject({ body: { metadata: { annotations } } });
});
