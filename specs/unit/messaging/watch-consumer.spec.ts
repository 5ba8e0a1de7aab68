// A watch is current only once it has the stream leader's newest entry, even if the consumer's server lags.
import { headers as newHeaders } from '@nats-io/transport-node';
import { ManualClock, seededRandom } from '../../../messaging/memory/index.ts';
import { WatchConsumer } from '../../../messaging/nats/watch-consumer.ts';
import type { WatchEvent } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** A consumer on a scripted server, and a stream leader whose newest entry is `newest`. */
function setup(
  newest: { seq: number | undefined; fails?: number; next?: number },
  pendingCount = 0,
  isClustered = true,
) {
  const clock = new ManualClock();
  let deliver: (error: null, message: unknown) => void = () => {};
  let leaderQueries = 0;
  let delivered = 0;
  const state = { last_seq: 0 };
  const link = {
    clock,
    random: seededRandom(1),
    status: 'connected',
    isClustered,
    storeAllowanceMs: 0,
    newInbox: () => 'inbox',
    route: (subject: string) => subject,
    onDenied: () => () => {},
    onStatus: () => () => {},
    connection: { publish: () => {} },
    subscribe: (_: string, { callback }: { callback: typeof deliver }) => {
      deliver = callback;
      return { unsubscribe: () => {} };
    },
  };
  const api = {
    consumerReplicas: new Map(),
    call: async () => ({ num_pending: pendingCount }),
    info: async () => ({ state }),
    message: async (_: string, which: object) => {
      if ('next_by_subj' in which) return newest.next && { seq: newest.next };
      expect(which).toEqual({ last_by_subj: '$KV.b.>' });
      leaderQueries += 1;
      if (leaderQueries <= (newest.fails ?? 0)) throw new TroupeError('UNAVAILABLE', 'nobody leads');
      return newest.seq === undefined ? undefined : { seq: newest.seq };
    },
  };
  const input = { link, api, name: 'b', stream: 'KV_b', prefix: '$KV.b.', options: {} } as never;
  const consumer = new WatchConsumer(input, new AbortController().signal);
  const heartbeat = () => {
    const headers = newHeaders(100, 'Idle Heartbeat');
    deliver(null, { subject: 'inbox', data: new Uint8Array(0), headers });
  };
  const send = (revision: number, pending = 0) => {
    delivered += 1;
    const reply = `$JS.ACK.KV_b.c.1.${revision}.${delivered}.0.${pending}`;
    deliver(null, { subject: '$KV.b.k', data: new Uint8Array(0), reply });
  };
  const received: string[] = [];
  const read = async () => {
    for (let event = await consumer.next(); event; event = await consumer.next())
      received.push(nameOf(event));
    received.push('end');
  };
  const open = async (lastRevision: number) => {
    state.last_seq = lastRevision;
    await consumer.open(undefined, { lastRevision, isCurrent: false, withinMs: 1_000 });
    void read();
    await clock.advance(0);
  };
  /** Sends idle heartbeats, as a server does while it has no entries. */
  const idle = async (ms: number) => {
    for (let at = 0; at < ms; at += 750) {
      heartbeat();
      await clock.advance(750);
    }
  };
  return {
    open,
    heartbeat,
    send,
    heard: received,
    idle,
    settle: () => clock.advance(0),
    asked: () => leaderQueries,
  };
}

function nameOf(event: WatchEvent): string {
  return event.type === 'current' ? `current@${event.revision}` : `put@${event.entry.revision}`;
}

test('waits for a lagging server before reporting current', async () => {
  const { open, heartbeat, send, heard: received, settle } = setup({ seq: 9 });
  await open(9);
  heartbeat();
  await settle();
  expect(received).toEqual([]);
  for (const revision of [7, 9]) send(revision);
  await settle();
  expect(received).toEqual(['put@7', 'put@9', 'current@9']);
});

test('does not wait for entries that were removed', async () => {
  const { open, send, heard: received, settle } = setup({ seq: 7 }, 1);
  await open(9);
  send(7);
  await settle();
  expect(received).toEqual(['put@7', 'current@9']);
  const empty = setup({ seq: undefined });
  await empty.open(9);
  expect(empty.heard).toEqual(['current@9']);
});

test('is not current while a leader that cannot read its newest entry has an earlier one', async () => {
  const { open, heard } = setup({ seq: undefined, next: 3 });
  await open(9);
  expect(heard).toEqual([]);
});

test('queries the leader again on each heartbeat while there is no leader', async () => {
  const {
    open,
    heartbeat,
    heard: received,
    settle,
    asked: leaderQueries,
  } = setup({ seq: undefined, fails: 2 });
  await open(9);
  expect([leaderQueries(), received]).toEqual([1, []]);
  heartbeat();
  await settle();
  expect([leaderQueries(), received]).toEqual([2, []]);
  heartbeat();
  await settle();
  expect([leaderQueries(), received]).toEqual([3, ['current@9']]);
});

test('reports an empty bucket as current immediately, without querying the leader', async () => {
  const { open, heard: received, asked: leaderQueries } = setup({ seq: undefined });
  await open(0);
  expect([leaderQueries(), received]).toEqual([0, ['current@0']]);
});

test('ends the consumer if its server does not catch up, both before and after the watch is current', async () => {
  const never = setup({ seq: 9 });
  await never.open(9);
  await never.idle(2_000);
  expect(never.heard).toEqual([]);
  await never.idle(3_000);
  expect(never.heard).toEqual(['end']);
  const newest = { seq: 9 };
  const later = setup(newest, 1);
  await later.open(9);
  later.send(9);
  await later.idle(20_000);
  expect(later.heard).toEqual(['put@9', 'current@9']);
  newest.seq = 12;
  await later.idle(10_000);
  expect(later.heard).toEqual(['put@9', 'current@9', 'end']);
});

test('does not query a standalone server for entries that it has already sent', async () => {
  const { open, send, idle, asked: leaderQueries, heard: received } = setup({ seq: 9 }, 1, false);
  await open(9);
  send(9);
  await idle(60_000);
  expect([leaderQueries(), received]).toEqual([0, ['put@9', 'current@9']]);
});
