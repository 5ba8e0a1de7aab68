// A retry that is slow or meets an erasure, and dry runs of the repairs that have none.
import { defineHandlers, serve } from 'troupe/actors';
import { MemoryBucket } from '../../../messaging/memory/bucket.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const COUNT = 20;

/** The wallet `ann` has `COUNT` dead letters, and its bug is fixed. */
async function walletWithDeadLetters() {
  let isBroken = true;
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: { credits: [] as number[] },
    handlers: {
      async credit({ state }, cents: number) {
        if (isBroken) throw new Error('bad sum');
        state.credits.push(cents);
      },
    },
  });
  const app = await serve({ kinds: [Wallet], time: 'virtual', logger });
  const ann: any = app.actor(Wallet, 'ann');
  for (let cents = 0; cents < COUNT; cents += 1) await ann.send({ type: 'credit', input: cents });
  await app.advance('1m');
  expect(await app.failures()).toMatchObject([{ messages: COUNT }]);
  isBroken = false;
  return Object.assign(app, { ann, Wallet });
}

/**
 * Starts `erase` when a redelivery has read the dead letter number `at`, and holds that until the tombstone is stored.
 * nats-server takes seconds to erase many dead letters: here they stay until the returned function ends the erasure.
 */
function eraseAt(at: number, erase: () => Promise<void>): () => Promise<void> {
  const { get, history } = MemoryBucket.prototype;
  const read = new Set<string>();
  let [hasTombstone, release] = [() => {}, () => {}];
  const tombstone = new Promise<void>((resolve) => (hasTombstone = resolve));
  const released = new Promise<void>((resolve) => (release = resolve));
  let erased: Promise<void>;
  jest.spyOn(MemoryBucket.prototype, 'get').mockImplementation(async function (this: any, key, options) {
    const entry = await get.call(this, key, options);
    if (!key.startsWith('deadletters.') || !options?.confirmed || read.add(key).size <= at) return entry;
    erased ??= erase();
    await tombstone;
    return entry;
  });
  jest.spyOn(MemoryBucket.prototype, 'history').mockImplementation(async function (this: any, key, from) {
    if (key.startsWith('deadletters.')) {
      hasTombstone();
      await released;
    }
    return history.call(this, key, from);
  });
  return () => {
    release();
    return erased;
  };
}

afterEach(() => jest.restoreAllMocks());

describe.each([0, 7])('an erasure after %i redeliveries', (at) => {
  test.each(['actor', 'bulk'])('is not undone by the retry: %s', async (how) => {
    await using app = await walletWithDeadLetters();
    const { ann, Wallet } = app;
    const finish = eraseAt(at, () => ann.erase());
    const outcome = await (how === 'bulk' ? app.actors(Wallet, { all: true }) : ann)
      .retry()
      .catch((error: unknown) => error);
    await finish();
    await app.advance('1m');
    await expect(ann.get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(outcome).toMatchObject(how === 'bulk' ? { result: { phase: 'Failed' } } : { code: 'GONE' });
    expect(await app.failures()).toEqual([]);
    await ann.ask({ type: 'credit', input: 100 });
    expect((await ann.get()).status.state.credits).toEqual([100]);
  });
});

test.each(['pause', 'resume', 'forceDelete'])('%s of one actor refuses a dry run', async (verb) => {
  const Door: any = defineHandlers({ kind: 'Door', state: {}, handlers: { async open() {} } });
  await using app = await serve({ kinds: [Door], time: 'virtual', logger });
  const door: any = app.actor(Door, 'a');
  await door.ask({ type: 'open' });
  const before = verb === 'resume' ? await door.pause() : await door.get();
  await expect(door[verb]({ dryRun: true })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  expect((await door.get()).status).toEqual(before.status);
});

test('a slow retry counts every message', async () => {
  await using app = await walletWithDeadLetters();
  const { get } = MemoryBucket.prototype;
  let reads = 0;
  jest.spyOn(MemoryBucket.prototype, 'get').mockImplementation(async function (this: any, key, options) {
    if (key.startsWith('deadletters.') && options?.confirmed && ++reads === 7) await app.advance('3s');
    return get.call(this, key, options);
  });
  expect(await app.ann.retry()).toMatchObject({ messages: COUNT });
});
