// `serve({ directory })` on a small disk that fills up, and then has room again.
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@nats-io/transport-node';
import { defineHandlers, serve } from '../../library/actors/index.ts';
import { findServer } from '../../messaging/nats-server/binary.ts';
import { diskSpace } from '../../messaging/nats-server/disk-space.ts';
import { serversOf, untilStopped } from '../support/local-store.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';

const MIB = 2 ** 20;
const FULL = /the store is full: the disk .* has \d\.\d MiB left/;
const Note = defineHandlers({
  kind: 'Note',
  state: { text: '' },
  queries: { read: ({ state }) => state.text },
  mutations: { append: ({ state }, text: string) => (state.text += text) },
});
const { NATS_SERVER } = process.env;
let directory: string;

beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'troupe-disk-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=16m', 'tmpfs', directory]);
});
afterEach(async () => {
  if (NATS_SERVER) process.env.NATS_SERVER = NATS_SERVER;
  else delete process.env.NATS_SERVER;
  await untilStopped(directory).finally(() => execFileSync('umount', ['--lazy', directory]));
  fs.rmdirSync(directory);
});

function leaveFree(bytes: number): void {
  const filler = join(directory, 'filler');
  fs.rmSync(filler, { force: true });
  fs.writeFileSync(filler, Buffer.alloc(diskSpace(directory).freeBytes - bytes));
}

test.each([
  ['installed', process.env],
  ['newer', newerServer],
])(
  'an app names a full disk, keeps a reserve and recovers, on the %s server',
  async (_, environment) => {
    process.env.NATS_SERVER = findServer(environment);
    const logged: string[] = [];
    const warn = (...line: unknown[]) => void logged.push(JSON.stringify(line));
    const logger = { debug() {}, info() {}, warn, error: warn };
    await using app = await serve({ directory, kinds: [Note], streams: { IN: ['in'] }, logger });
    const note = Note.of(app, 'kept');
    await note.append('a');
    await Note.of(app, 'deleted').append('a');
    const healthy = await app.health();
    const [server] = serversOf(directory);

    leaveFree(3 * MIB);
    await until('messages are refused', () =>
      app.streams.publish('in', 1).then(
        () => undefined,
        ({ message }) => FULL.exec(message) ?? undefined,
      ),
    );
    await note.append('b');
    leaveFree(MIB);
    await until('health names the disk', async () =>
      (await app.health()).warnings?.find((one) => FULL.test(one)),
    );
    await expect(note.append('x'.repeat(300))).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(FULL),
    });
    expect(logged.join()).toMatch(FULL);
    expect(await app.metrics()).toMatch(/^troupe_store_writes_failing\S* 1$/m);
    expect(await note.read()).toBe('ab');
    await app.actor(Note, 'deleted').delete();
    expect(serversOf(directory)).toEqual([server]);

    // Another client does not check the disk, so its write stops the server's store.
    const { port, credentials } = JSON.parse(
      fs.readFileSync(join(directory, 'troupe-store/access.json'), 'utf8'),
    );
    await expect(connect({ port, reconnect: false })).rejects.toThrow(/authorization/i);
    const client = await connect({ port, ...credentials, reconnect: false });
    leaveFree(16_384);
    await client.request('$KV.troupe_dev.filler._.large', Buffer.alloc(MIB / 2)).catch(() => {});
    await client.close();
    leaveFree(8 * MIB);
    // nats-server 2.9 leaves the four probes unanswered, which takes 65 s, and its stop can take another 10 s.
    await until(
      'the server is restarted',
      () => logged.find((line) => line.includes('was restarted')),
      90_000,
    );
    expect(await note.append('c')).toBe('abc');
    await app.streams.publish('in', 2);
    await until('the app is ready', async () => (await app.health()).ready || undefined);
    expect(await app.health()).toEqual(healthy);
  },
  180_000,
);
