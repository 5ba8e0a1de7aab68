// What a repeat is compared by, and the fields of a receipt that hold it.
import { contentOf, usageOf, withoutReply } from '../../../actors/runtime/ledger/receipts.ts';
import { digestOfRequest, refusalOfOtherRequest } from '../../../actors/runtime/ledger/request-shape.ts';
import { type ActorEvent, type ActorMessage, REFUSED } from '../../../actors/runtime/message.ts';

function request(event: ActorEvent, fields: Partial<ActorMessage> = {}): ActorMessage {
  const origin = { type: 'request', identity: 'key' } as const;
  const message = { origin, from: 'api', id: 'a', event, answer() {}, ...fields };
  return { ...message, digest: digestOfRequest(message, (own) => own) };
}

const PAY = { type: 'pay', cents: 5 };
const repeats = ({ digest }: ActorMessage, second: ActorMessage) =>
  !refusalOfOtherRequest({ digest }, second);

test('an ID that is stored without a digest is compared only by its type', () => {
  expect(refusalOfOtherRequest({ type: 'pay' }, request(PAY))).toBeUndefined();
  expect(refusalOfOtherRequest({ type: 'add' }, request(PAY))).toMatchObject({ error: { code: 'INVALID' } });
});

test('a sender is compared only if both requests name one', () => {
  const [ada, bob] = ['ada', 'bob'].map((credentials) => request(PAY, { options: { credentials } }));
  expect([repeats(ada!, request(PAY)), repeats(request(PAY), ada!), repeats(ada!, bob!)]).toEqual([
    true,
    true,
    false,
  ]);
});

test.each<[string, ActorMessage]>([
  ['a redelivery', request(PAY, { from: 'deadletters.default.a' })],
  ["a host's write", request({ type: 'object.create', body: {} }, { from: 'host/h1' })],
  ['a request without a key', request(PAY, { origin: { type: 'request', identity: undefined } })],
  ['an operation', request({ type: 'actor.retry' })],
])('%s has no digest', (_, message) => {
  expect(message.digest).toBeUndefined();
  expect(repeats(request({ type: 'pay' }), message)).toBe(true);
});

test('a write is compared by its verb and its body or patch, also if the API has refused it', () => {
  const writes = [
    { type: 'object.apply', body: { spec: 1 } },
    { type: 'object.create', body: { spec: 1 } },
    { type: 'object.apply', body: { spec: 1, metadata: { labels: { a: 'b' } } } },
    { type: 'object.patch', patch: [{ op: 'remove', path: '/a' }] },
    { type: 'object.patch', patch: [{ op: 'remove', path: '/b' }] },
  ].map((event) => request(event).digest);
  expect(new Set(writes).size).toBe(writes.length);
  const body = { apiVersion: 'v1', kind: 'A', metadata: { name: 'a', namespace: 'b' }, spec: 1 };
  expect(request({ type: 'object.apply', body }).digest).toBe(writes[0]);
  expect(request({ type: REFUSED, digest: writes[0] }).digest).toBe(writes[0]);
});

test('a digest follows the fields that 0.12 reads, outlasts the reply, and counts towards no limit', () => {
  const content = contentOf({}, 'pay', 'a', undefined, 'digest');
  expect([content, withoutReply(content)]).toEqual([
    [{}, 'pay', 'a', 0, 'digest'],
    [null, 'pay', 'a', 0, 'digest'],
  ]);
  expect([contentOf(null), contentOf(null, 'pay', 'a')]).toEqual([[null], [null, 'pay', 'a']]);
  const receipts = [['key', 1, 2, ...content] as const];
  const { bytes } = usageOf(receipts, JSON.stringify(receipts).length);
  expect(bytes).toBe(JSON.stringify([['key', 1, 2, {}]]).length);
});
