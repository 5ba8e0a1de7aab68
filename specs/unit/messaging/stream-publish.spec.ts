// What a publish to a replicated stream concludes from each series of replies.
import { unfitStream } from '../../../actors/machines/outbox/destinations.ts';
import { importsApplicationApi } from '../../../messaging/application-account.ts';
import { encode } from '../../../messaging/envelope.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { offline } from '../../../messaging/nats/link.ts';
import { publishToStream } from '../../../messaging/nats/stream-publish.ts';
import { noResponders } from '../../../messaging/no-responders.ts';
import type { Message } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';

const REPLIES = {
  stored: { stream: 'S', seq: 1 },
  nobody: noResponders('a'),
  offline: offline('a'),
  deposed: { error: { code: 503, description: 'raft: not leader' } },
  leaderless: { error: { code: 503, err_code: 10008 } },
  full: { error: { code: 503, err_code: 10077 } },
  busy: { error: { code: 429, err_code: 10167 } },
  timeout: new TroupeError('TIMEOUT', 'no response'),
  staged: { error: { code: 409, err_code: 10158 } },
  stagedOnOlder: { stream: 'S', seq: 0, duplicate: true },
  denied: new TroupeError('FORBIDDEN', 'denied'),
};
type Reply = keyof typeof REPLIES;
const NOT_STORED: Reply[] = ['nobody', 'offline', 'deposed', 'leaderless'];
const MAYBE_STORED: Reply[] = ['timeout', 'staged', 'stagedOnOlder'];

async function respond(reply: object): Promise<Message> {
  if (reply instanceof Error) throw reply;
  return { data: encode(reply) } as Message;
}

/** The last reply repeats. */
async function publish(
  replies: Reply[],
  { lookup = true as boolean | Reply, info = {}, id = '', hasElections = true } = {},
) {
  const clock = new ManualClock();
  const counts = { sent: 0, lookups: 0 };
  const request = (subject: string) =>
    respond(subject === 'a' ? REPLIES[replies[counts.sent++] ?? replies.at(-1)!] : info);
  const streamOf = async () => {
    counts.lookups += 1;
    return typeof lookup === 'boolean' ? (lookup ? 'A' : undefined) : Promise.reject(REPLIES[lookup]);
  };
  const ports = {
    clock,
    bus: { request, status: 'connected' as const },
    jetStream: { hasElections, streamOf },
  };
  const message = { subject: 'a', data: encode(1), headers: id ? { 'Nats-Msg-Id': id } : undefined };
  const outcome = await clock.until(
    publishToStream(ports, message).then(
      () => 'stored',
      ({ code }) => code,
    ),
  );
  return { outcome, ...counts };
}

describe.each([true, 'timeout', 'offline', 'denied'] as const)('when the lookup gives %s', (lookup) => {
  test.each(NOT_STORED)('retries after %s, and then gives UNAVAILABLE', async (reply) => {
    expect(await publish([reply, reply, 'stored'], { lookup })).toMatchObject({ outcome: 'stored', sent: 3 });
    expect(await publish([reply], { lookup, info: REPLIES.leaderless })).toMatchObject({
      outcome: 'UNAVAILABLE',
    });
  });

  test.each(MAYBE_STORED)(
    'retries after %s only with an ID, and never claims that nothing was stored',
    async (reply) => {
      expect(await publish([reply, 'stored'], { lookup })).toMatchObject({ outcome: 'TIMEOUT', sent: 1 });
      expect(await publish([reply, 'stored'], { lookup, id: 'x' })).toMatchObject({
        outcome: 'stored',
        sent: 2,
      });
      for (const later of [...NOT_STORED, 'full' as const])
        expect(await publish([reply, later], { lookup, id: 'x' })).toMatchObject({ outcome: 'TIMEOUT' });
    },
  );
});

test('sends once if the subject has no stream, or the stream answers', async () => {
  expect(await publish(['nobody'], { lookup: false })).toEqual({ outcome: 'NOT_FOUND', sent: 1, lookups: 1 });
  expect(await publish(['nobody'], { hasElections: false })).toEqual({
    outcome: 'NOT_FOUND',
    sent: 1,
    lookups: 0,
  });
  expect(await publish(['full'])).toEqual({ outcome: 'CONFLICT', sent: 1, lookups: 0 });
  expect(await publish(['stored'])).toEqual({ outcome: 'stored', sent: 1, lookups: 0 });
});

test('a user who may not look streams up is denied once, and gets NOT_FOUND if JetStream has a quorum', async () => {
  expect(await publish(['nobody'], { lookup: 'denied' })).toMatchObject({ outcome: 'NOT_FOUND', lookups: 1 });
});

test('the outbox does not judge the subjects of a stream without a leader', async () => {
  const check = (leader?: string) =>
    unfitStream(
      () => respond({ config: { subjects: ['b'] }, cluster: { name: 'c', leader } }),
      { stream: 'S', subject: 'a', data: 1 },
      1,
    );
  expect([await check(), (await check('n1'))?.code]).toEqual([undefined, 'NOT_FOUND']);
});

test('a lost connection does not show that the application account is missing', async () => {
  const request = (subject: string) => respond(subject === '$JS.API.INFO' ? {} : REPLIES.offline);
  await expect(importsApplicationApi({ request }, 1)).rejects.toBe(REPLIES.offline);
});

test.each([true, false])(
  'retries a busy stream, and adds no lookup to its load (elections: %s)',
  async (hasElections) => {
    expect(await publish(['busy', 'busy', 'stored'], { hasElections })).toEqual({
      outcome: 'stored',
      sent: 3,
      lookups: 0,
    });
    expect(await publish(['busy'], { hasElections })).toMatchObject({ outcome: 'UNAVAILABLE' });
    expect(await publish(['busy', 'timeout'], { hasElections })).toMatchObject({
      outcome: 'TIMEOUT',
      sent: 2,
    });
  },
);
