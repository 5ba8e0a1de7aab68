// The rarer states in which a backup can find an actor and its stream. backup-traffic.spec.ts has running actors.
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { decodeTombstone, outcomesAtRevision } from '../../actors/runtime/index.ts';
import { BackupAccounts } from '../../daemon/store/backup-accounts.ts';
import { COMMIT_LIMITS } from '../../daemon/store/backup-commits.ts';
import { type Backup, readBackup } from '../../daemon/store/backup-file.ts';
import { withConnection } from '../../daemon/store/maintenance.ts';
import { restoreMissingStreams } from '../../daemon/store/restore-streams.ts';
import { loadSnapshot } from '../../daemon/store/snapshot.ts';
import { takeBackup } from '../../daemon/store/take-backup.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { injectLimits } from '../support/limits.ts';
import { eventually } from '../support/members/bare-members.ts';
import { newerServer } from '../support/newer-server.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(60_000);
const store = { cluster: 'dev', clock: systemClock() };
const [A, B] = ['a', 'b'].map((letter) => `${letter.repeat(8)}-0000-4000-8000-000000000000`) as [
  string,
  string,
];
const description = '[managed by Troupe: dev natsstreams.default.out]';

/** The record of an actor whose outbox has these numbers, of which the last is its newest. */
function sender(uid: string, sequence: number, queued: number[] = [], more = {}) {
  const messages =
    queued.length > 0 ? queued.map((one) => ({ subject: 'out.x', stream: 'OUT', sequence: one })) : undefined;
  return encode({ object: { metadata: { uid } }, actor: { outgoing: { sequence, messages, ...more } } });
}

describe.each([
  ['installed', process.env],
  ['newer', newerServer],
])('on the %s server', (_, environment) => {
  async function fixture(config = {}) {
    const nats = await userNats(JETSTREAM, {}, environment);
    const servers = { url: nats.url, credentials: {} };
    const connection = await connect({ servers: nats.url });
    const { streams } = await jetstreamManager(connection);
    const warnings: string[] = [];
    const transfer = { ...store, warn: (text: string) => void warnings.push(text) };
    const inBucket = <T>(work: (bucket: Bucket) => Promise<T>) =>
      withConnection(store, servers, async (access) => work(await access.store.bucket('troupe_dev')));
    await inBucket((bucket) =>
      bucket.put('clusters._.dev', encode({ object: { metadata: {}, spec: {} }, actor: {} })),
    );
    await streams.add({ name: 'OUT', subjects: ['out.>'], description, ...config });
    const publish = async (...ids: string[]) => {
      for (const msgID of ids) await jetstream(connection).publish('out.x', msgID, { msgID });
    };
    const idsIn = async (name: string) => {
      const ids: string[] = [];
      for (let seq = 1; seq <= (await streams.info(name)).state.last_seq; seq += 1)
        ids.push((await streams.getMessage(name, { seq }))?.string() ?? '');
      return ids.filter(Boolean);
    };
    /** `meanwhile` runs between the records and the streams. */
    async function backUp(meanwhile = async () => {}): Promise<Backup> {
      const { withSnapshot } = NatsAdmin.prototype;
      let pending: Promise<void> | undefined;
      const spy = jest.spyOn(NatsAdmin.prototype, 'withSnapshot').mockImplementation(async function (
        this: NatsAdmin,
        ...args
      ) {
        pending ??= meanwhile();
        await pending;
        return withSnapshot.apply(this, args);
      });
      const file = `${nats.directory}/dev.backup`;
      await takeBackup(file, { ...transfer, servers, withStreams: true }).finally(() => spy.mockRestore());
      return readBackup(file);
    }
    async function restore(backup: Backup): Promise<void> {
      for (const { name } of backup.streams!) await streams.delete(name);
      await using accounts = new BackupAccounts(store, servers);
      const restored = await restoreMissingStreams(accounts, backup, transfer);
      await withConnection(store, servers, (access) => loadSnapshot(access, restored));
    }
    /** Restores over a new stream, and publishes just before the restore's first call of the method. */
    async function restoreWhilePublishing(backup: Backup, method: 'update' | 'deleteIfExists') {
      await streams.delete('OUT');
      await streams.add({ name: 'OUT', subjects: ['out.>'], description });
      const original = NatsAdmin.prototype[method] as (...args: unknown[]) => Promise<never>;
      let isAcknowledged: boolean | undefined;
      const spy = jest.spyOn(NatsAdmin.prototype, method).mockImplementation(async function (
        this: NatsAdmin,
        ...args: unknown[]
      ) {
        isAcknowledged ??= await publish('first').then(
          () => true,
          () => false,
        );
        return original.apply(this, args);
      });
      await using accounts = new BackupAccounts(store, servers);
      await restoreMissingStreams(accounts, backup, transfer).finally(() => spy.mockRestore());
      await publish('next');
      return { isAcknowledged, ids: await idsIn('OUT') };
    }
    const put = (name: string, value: Uint8Array) =>
      inBucket((bucket) => bucket.put(`things.default.${name}`, value));
    const get = (name: string) => inBucket((bucket) => bucket.get(`things.default.${name}`));
    const queuedBy = async (name: string) =>
      ((decode((await get(name))!.value) as any).actor.outgoing.messages ?? []).map(
        ({ sequence }: any) => sequence,
      );
    const close = () => connection.close().finally(() => nats[Symbol.asyncDispose]());
    return {
      streams,
      warnings,
      inBucket,
      put,
      get,
      queuedBy,
      publish,
      idsIn,
      backUp,
      restore,
      restoreWhilePublishing,
      [Symbol.asyncDispose]: close,
    };
  }

  test('an outbox loses what it published before its host crashed, and a deleted actor goes with its last message', async () => {
    await using spec = await fixture();
    await spec.put('a', sender(A, 3, [2, 3]));
    await spec.put('b', sender(B, 1, [1], { isDeleted: true }));
    await spec.publish(`${A}-1`, `${A}-2`, `${B}-1`);
    await spec.restore(await spec.backUp());
    expect([await spec.queuedBy('a'), await spec.get('b'), spec.warnings]).toEqual([[3], undefined, []]);
    expect(await spec.idsIn('OUT')).toHaveLength(3);
  });

  test.each([
    [
      'a stream',
      { marks: { key: { stream: 'OUT', consumer: 'c', sequence: 6, timeMicros: 1, revision: 1 } } },
    ],
    [
      'a stream, in its last commit',
      { current: { mark: ['key', { stream: 'OUT', sequence: 6, timeMicros: 1 }] } },
    ],
    ['an actor', { current: { delivery: ['sender', [4]] } }],
  ])('a deleted actor that goes with its last message remembers what it had from %s', async (_, outcomes) => {
    await using spec = await fixture();
    const record = decode(sender(B, 1, [1], { isDeleted: true })) as any;
    const revision = await spec.put('b', encode({ ...record, actor: { ...record.actor, outcomes } }));
    await spec.publish(`${B}-1`);
    await spec.restore(await spec.backUp());
    const entry = await spec.get('b');
    expect(entry?.operation).toBe('delete');
    const { marks, deliveries } = outcomesAtRevision(outcomes as any, revision)!;
    expect(marks ?? deliveries?.senders).toBeDefined();
    const restored = outcomesAtRevision(decodeTombstone(entry!.value).outcomes, entry!.revision);
    expect([restored?.marks, restored?.deliveries]).toEqual([marks, deliveries]);
  });

  test("later messages leave the stream and its mirror, and other publishers' stay whatever their IDs", async () => {
    await using spec = await fixture();
    await spec.streams.add({ name: 'COPY', description, mirror: { name: 'OUT' } });
    await spec.put('a', sender(A, 1, [1]));
    const backup = await spec.backUp(async () => {
      await spec.put('a', sender(A, 2, [2]));
      await spec.publish(`${A}-1`, `${A}-2`, `${B}-1`, 'other');
      await eventually('the mirror has them', async () => (await spec.idsIn('COPY')).length === 4);
    });
    await spec.restore(backup);
    const kept = [`${A}-1`, `${B}-1`, 'other'];
    expect([await spec.idsIn('OUT'), await spec.idsIn('COPY'), await spec.queuedBy('a')]).toEqual([
      kept,
      kept,
      [],
    ]);
    expect(spec.warnings).toEqual(
      ['OUT', 'COPY'].map((name) => expect.stringMatching(`"${name}".* is restored without .*: 1$`)),
    );
  });

  test("another publisher's message stays although its ID is an object's UID and resourceVersion", async () => {
    await using spec = await fixture();
    await spec.put('a', sender(A, 1));
    await spec.put('b', encode({ object: { metadata: { uid: B } }, actor: {} }));
    const backup = await spec.backUp(async () => {
      await spec.put('a', sender(A, 2, [2]));
      await spec.publish(`${A}-2`, `${B}-77`);
    });
    await spec.restore(backup);
    expect(await spec.idsIn('OUT')).toEqual([`${B}-77`]);
  });

  test("an ID of your own is not compared with the outbox's numbers, although it has their form", async () => {
    await using spec = await fixture();
    const withId = (sequence: number, id: string) =>
      sender(A, sequence, [], { messages: [{ subject: 'out.x', sequence, headers: { 'Nats-Msg-Id': id } }] });
    await spec.put('a', sender(A, 5));
    const backup = await spec.backUp(async () => {
      await spec.put('a', withId(6, `${A}-1`));
      await spec.publish(`${A}-900`, `${A}-1`);
    });
    await spec.restore(backup);
    expect(await spec.idsIn('OUT')).toEqual([`${A}-900`]);
  });

  test('a backup of 0.5.0 keeps every message, and its outboxes lose those that the stream has', async () => {
    await using spec = await fixture();
    await spec.put('a', sender(A, 2, [1, 2]));
    await spec.put('b', sender(B, 1));
    const ids = [`${A}-1`, `${B}-2`, `${B}-77`];
    const { streams, ...backup } = await spec.backUp(() => spec.publish(...ids));
    await spec.restore({ ...backup, streams: streams!.map(({ later: _, ...stream }) => stream) });
    expect([await spec.idsIn('OUT'), await spec.queuedBy('a'), spec.warnings]).toEqual([ids, [2], []]);
  });

  test('the last value of a subject stays, and no older one in an outbox replaces it', async () => {
    await using spec = await fixture({ max_msgs_per_subject: 1 });
    await spec.put('a', sender(A, 2, [1, 2]));
    const backup = await spec.backUp(async () => {
      await spec.put('a', sender(A, 3, [3]));
      await spec.publish(`${A}-1`, `${A}-2`, `${A}-3`);
    });
    await spec.restore(backup);
    expect([await spec.idsIn('OUT'), await spec.queuedBy('a')]).toEqual([[`${A}-3`], []]);
  });

  test('a tombstone is restored only if its message is read again', async () => {
    await using spec = await fixture();
    const marker = (sequence: number) =>
      encode({ outcomes: { marks: { key: { stream: 'OUT', consumer: 'c', sequence, revision: 1 } } } });
    await spec.inBucket(async (bucket) => {
      await bucket.put(
        'streampositions._.things=2Fkey',
        encode({ object: { metadata: {}, spec: { sequence: 5 } }, actor: {} }),
      );
      await bucket.delete('things.default.before', 0, undefined, marker(5));
      await bucket.delete('things.default.after', 0, undefined, marker(6));
    });
    await spec.restore(await spec.backUp());
    expect([await spec.get('before'), decode((await spec.get('after'))!.value)]).toEqual([
      undefined,
      decode(marker(6)),
    ]);
  });

  test.each([
    ['update', { isAcknowledged: true, ids: ['first', 'next'] }],
    ['deleteIfExists', { isAcknowledged: false, ids: ['saved', 'next'] }],
  ] as const)(
    'an unused stream keeps or refuses a first message that comes before %s',
    async (method, outcome) => {
      await using spec = await fixture();
      await spec.publish('saved');
      expect(await spec.restoreWhilePublishing(await spec.backUp(), method)).toEqual(outcome);
    },
  );

  test('a backup beyond its limit warns, and is restored with all its messages', async () => {
    injectLimits(COMMIT_LIMITS, { bytes: 200 });
    await using spec = await fixture();
    await spec.put('a', sender(A, 1));
    const backup = await spec.backUp(async () => {
      await spec.put('a', sender(A, 2, [2]));
      await spec.put('b', sender(B, 1, [1]));
      await spec.publish(`${A}-2`, `${B}-1`);
    });
    await spec.restore(backup);
    expect(await spec.idsIn('OUT')).toEqual([`${A}-2`, `${B}-1`]);
    expect(spec.warnings).toEqual([expect.stringContaining('their IDs exceed 200 bytes')]);
  });
});
