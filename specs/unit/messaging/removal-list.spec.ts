// The list of removed revisions, and its stored pages.
import { encode } from '../../../messaging/envelope.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { RemovalList, RemovalRecords } from '../../../messaging/nats/removal-list.ts';

/** Revisions are this large after a restore. */
const BASE = 1_800_000_000_000_000;
const REVISIONS = Array.from({ length: 400 }, (_, at) => BASE + at);
const UP_TO = BASE + 350;
const listedBy = (list: RemovalList) => REVISIONS.filter((revision) => list.has({ revision, createdAt: 0 }));
const everyNth = (n: number) =>
  RemovalList.without(
    REVISIONS.filter((one) => one % n === 0),
    UP_TO,
    0,
  );

function open(seq = BASE + 1_000) {
  const messages = new Map<string, object>();
  const put = async (key: string, value: Uint8Array) => {
    expect(value.length).toBeLessThan(1_024);
    const subject = `$KV.b.${key}`;
    messages.set(subject, { subject, seq: ++seq, data: Buffer.from(value).toString('base64'), time: '2026' });
    return seq;
  };
  const link: any = { maxPayloadBytes: 1_024, clock: { monotonic: () => 0 } };
  const api: any = { message: async (_: string, query: any) => messages.get(query.last_by_subj) };
  const records = () => new RemovalRecords(link, api, 'b');
  const write = async (list: RemovalList, update = put) =>
    records().write({ put, update }, list, await records().read());
  return { put, write, listed: async () => listedBy((await records().read()).list) };
}

test('a stored list has exactly the revisions that were not kept', async () => {
  const { write, listed } = open();
  for (let seed = 0; seed <= 50; seed += 1) {
    const random = seededRandom(seed);
    const kept = [...REVISIONS, ...REVISIONS].filter(() => random.next() < seed / 50);
    await write(RemovalList.without(kept, UP_TO, 0));
    expect(await listed()).toEqual(REVISIONS.filter((one) => one <= UP_TO && !kept.includes(one)));
  }
});

test('an interrupted write leaves the earlier list whole', async () => {
  const { write, listed } = open();
  await write(everyNth(2));
  await expect(write(everyNth(4), () => Promise.reject(new Error('killed')))).rejects.toThrow('killed');
  expect(await listed()).toEqual(listedBy(everyNth(2)));
});

test('a list does not apply to revisions that were issued again', async () => {
  expect([0, 2].map((createdAt) => everyNth(2).has({ revision: BASE + 1, createdAt }))).toEqual([
    true,
    false,
  ]);
  const renumbered = open(1);
  await renumbered.write(everyNth(2));
  expect(await renumbered.listed()).toEqual([]);
});

test.each(['text', { object: { status: { runs: '1', upTo: UP_TO, writtenUntil: 0, pages: 1 } } }])(
  'a record that is not a list hides nothing: %j',
  async (record) => {
    const { put, listed } = open();
    await put('removals._.list', encode(record));
    expect(await listed()).toEqual([]);
  },
);
