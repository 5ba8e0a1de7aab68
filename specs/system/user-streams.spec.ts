// Users' streams on a single private server: encryption, a new key, and a disk that fills.
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readKeyFile, recordStoreKey, storeKey } from '../../daemon/nats-server/encryption.ts';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { checkCopy, folderOf } from '../../daemon/store/copy.ts';
import { DiskGuard } from '../../daemon/store/disk-guard.ts';
import { readInventory } from '../../daemon/store/inventory.ts';
import { prepareStore } from '../../daemon/store/private-store.ts';
import { reserveBytes } from '../../messaging/nats-server/disk-space.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import {
  ACCOUNTS,
  connectUser,
  createUserStreams,
  PLAINTEXT,
  readUserStreams,
} from '../support/user-streams.ts';

jest.setTimeout(60_000);
const MIB = 2 ** 20;

test.each([
  [10_000, 5_000, 0, 512],
  [10_000, 400, 5_000, 512],
  [10_000, 400, 0, 200],
  [10_000, 150, 250, 200],
  [10_000, 50, 0, 64],
  [64, 60, 0, 32],
])('a disk of %d MiB with %d free and %d in streams keeps %d for the store', (total, free, used, reserve) => {
  expect(reserveBytes({ totalBytes: total * MIB, freeBytes: free * MIB }, used * MIB)).toBe(reserve * MIB);
});

describe.each([
  ['installed', process.env],
  ['newer', newerServer],
])('the %s nats-server', (_name, environment) => {
  const root = fs.mkdtempSync(join(tmpdir(), 'troupe-streams-'));
  const directory = join(root, 'nats');
  const store = { directory, cluster: 'spec', clock: systemClock(), environment };
  let expected: object;

  async function withServer<T>(work: (server: NatsServer) => Promise<T>): Promise<T> {
    const server = await startNatsServer({ directory, environment, trust: { cluster: 'spec', members: [] } });
    return work(server).finally(() => server.stop());
  }
  const read = () => withServer(({ url }) => readUserStreams(directory, url));
  const newKey = (name: string) => {
    fs.writeFileSync(join(root, name), name.repeat(32), { mode: 0o600 });
    return join(root, name);
  };
  const filesWithPlaintext = () =>
    (fs.readdirSync(directory, { recursive: true }) as string[]).filter(
      (file) =>
        fs.statSync(join(directory, file)).isFile() &&
        fs.readFileSync(join(directory, file)).includes(PLAINTEXT),
    );

  beforeAll(async () => {
    await withServer(({ url }) => createUserStreams(directory, url));
    expected = await read();
  });
  afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

  test('a copy that lacks a stream, a message or a position fails its check', async () => {
    const source = await readInventory(store);
    const check = (name: string, change: (stream: any) => unknown) => () => {
      const copy = structuredClone(source);
      change(copy.find((one) => one.account === 'Application' && one.name === name));
      checkCopy(source, copy);
    };
    expect(check('log', (one) => (one.name = 'other'))).toThrow(
      '"log" of the Application account is missing',
    );
    expect(check('log', (one) => (one.state.messages = 4))).toThrow('has 4 of 5 messages');
    expect(check('interest', (one) => (one.state.messages = 4))).toThrow('has 4 of 5 messages');
    expect(check('purged', (one) => (one.state.last_seq = 0))).toThrow('ends at sequence 0, not 6');
    expect(check('queue', (one) => one.consumers.pop())).toThrow('lacks consumer "worker"');
    expect(check('log', (one) => (one.consumers[0].ack_floor = { consumer_seq: 0, stream_seq: 0 }))).toThrow(
      'has consumer "reader" at sequence 0, not 2',
    );
  });

  test('encryption is refused while nats-server cannot open a stream', async () => {
    const stream = (await readInventory(store)).find(({ name }) => name === 'keys')!;
    const checksum = join(folderOf(directory, stream), 'meta.sum');
    fs.renameSync(checksum, join(root, 'meta.sum'));
    await expect(prepareStore(store, { encryptionKeyFile: newKey('a') })).rejects.toThrow(
      'cannot open stream "keys"',
    );
    fs.renameSync(join(root, 'meta.sum'), checksum);
    expect([storeKey(directory), await read()]).toEqual([undefined, expected]);
  });

  test('encryption and a new key keep every stream, and leave no plaintext', async () => {
    expect(filesWithPlaintext().length).toBeGreaterThan(8);
    await prepareStore(store, { encryptionKeyFile: newKey('a') });
    expect(filesWithPlaintext()).toEqual([]);
    expect(await read()).toEqual(expected);
    await recordStoreKey(directory, readKeyFile(newKey('b')), storeKey(directory));
    await prepareStore(store);
    expect(await read()).toEqual(expected);
  });

  test('publishers of both accounts are refused while the disk is almost full, also after a restart', async () => {
    const guard = (url: string, freeBytes: number) =>
      new DiskGuard({
        store,
        server: { name: 'troupe', url },
        measure: () => ({ freeBytes, totalBytes: 10_000 * MIB }),
        log: (line) => log.push(line),
      });
    const log: string[] = [];
    const logged = (text: string) =>
      until(text, async () => log.filter((line) => line.includes(text)).length === 8 || undefined);
    await withServer(async ({ url }) => {
      await using own = await connectUser(directory, url, 'Cluster');
      await own.api('STREAM.CREATE.KV_troupe_spec', { name: 'KV_troupe_spec', subjects: ['own'] });
      await using _guard = guard(url, 60 * MIB);
      await logged('accepts no messages');
      for (const account of ACCOUNTS) {
        await using user = await connectUser(directory, url, account);
        await expect(user.request('log.1')).rejects.toThrow('the disk of a NATS server is almost full');
      }
      expect((await own.request('own')).seq).toBe(1);
    });
    await withServer(async ({ url }) => {
      await using user = await connectUser(directory, url, 'Application');
      await expect(user.request('log.1')).rejects.toThrow('no responders');
      await using _guard = guard(url, 100 * MIB);
      await logged('accepts messages again');
      expect(await readUserStreams(directory, url)).toEqual(expected);
      expect((await user.request('log.1')).seq).toBe(7);
    });
  });

  test('kept image layers make room before any stream is paused', async () => {
    await withServer(async ({ url }) => {
      await using own = await connectUser(directory, url, 'Cluster');
      const name = 'troupe_spec_images';
      await own.api(`STREAM.CREATE.${name}`, { name, subjects: ['troupe.spec.images.*.>'] });
      await own.request('troupe.spec.images.a.archive');
      for (const _chunk of [1, 2, 3]) await own.request('troupe.spec.images.a.chunk', 'x'.repeat(MIB / 2));
      const log: string[] = [];
      let samples = 0;
      const measure = () => {
        samples += log.length;
        return { freeBytes: (log.length > 0 ? 2_000 : 60) * MIB, totalBytes: 10_000 * MIB };
      };
      await using _guard = new DiskGuard({
        store,
        server: { name: 'troupe', url },
        measure,
        log: (line) => log.push(line),
      });
      await until('the round is over', async () => samples > 1 || undefined);
      expect(log).toEqual([expect.stringContaining('the kept image layers were deleted')]);
      expect((await own.api(`STREAM.INFO.${name}`, {})).state.messages).toBe(1);
    });
  });
});
