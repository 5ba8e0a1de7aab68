// The HTTP handler on real NATS: across a deploy, and in a cluster's service with a limited credential.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startNatsServer } from 'troupe';
import { defineHandlers, defineKind, defineLog, renameStates, serve } from 'troupe/actors';
import { remoteActor, remoteLog } from 'troupe/browser';
import { createMachine } from 'xstate';
import { startRealCluster } from '../support/real-cluster.ts';
import { answer, Cart, call, snapshotsIn } from '../unit/http/cart.ts';
import { eventually, follow, siteOf, unfollowAll } from '../unit/http/site.ts';

let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-http-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

test('an idle actor of the former release is shown as the running release defines it', async () => {
  const shared = { kind: 'Door', status: () => ({}) };
  const First = defineKind({
    ...shared,
    machine: createMachine({
      context: { code: 7 },
      initial: 'a',
      states: { a: { on: { go: 'ajar' } }, ajar: {} },
    }),
    publicContext: ({ context }) => context,
  });
  const Second = defineKind({
    ...shared,
    machine: createMachine({
      context: { code: 0, marks: ['new'] },
      initial: 'a',
      states: { a: {}, open: {} },
    }),
    upgrades: [renameStates({ up: { ajar: 'open' }, down: { open: 'ajar' } })],
    publicContext: ({ context }) => ({ marks: context.marks.length }),
  });
  const server = await startNatsServer({ directory });
  try {
    const nats = { servers: server.url, ...server.credentials };
    const shown: object[] = [];
    for (const kind of [First, Second]) {
      await using app = await serve({ nats, kinds: [kind] });
      if (kind === First) await app.actor(First, 'd').send({ type: 'go' });
      const [, { value, context }] = await answer(app.handler({ authorize: () => true }), 'doors/d');
      shown.push({ value, context });
    }
    expect(shown).toEqual([
      { value: 'ajar', context: { code: 7 } },
      { value: 'open', context: { marks: 1 } },
    ]);
  } finally {
    await server.stop();
  }
});

test('a service with a limited credential serves events, snapshots, streams, progress and logs', async () => {
  let finish = () => {};
  const Note = defineHandlers({
    kind: 'Note',
    state: {},
    log: defineLog<string>(),
    publicLog: (text) => text,
    publicProgress: true,
    handlers: {
      async write({ progress, log }) {
        progress('text').append('draft');
        await new Promise<void>((resolve) => (finish = resolve));
        log.append('final');
      },
    },
  });
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const grant = [
      '--kind',
      'carts.actors.troupe.dev',
      '--kind',
      'notes.actors.troupe.dev',
      '--nats',
      join(directory, 'carts'),
    ];
    const contextFile = (await cluster.troupe('credential', 'create', 'carts', ...grant)).stdout.trim();
    const { server: servers, creds, ca } = JSON.parse(readFileSync(contextFile, 'utf8'));
    await using app = await serve({ nats: { servers, creds, ca }, cluster: 'spec', kinds: [Cart, Note] });
    const handler = app.handler({ authorize: () => true, limits: { streamMs: 11_000 } });
    const stream = snapshotsIn(await call(handler, 'carts/a/watch'));
    const [, { snapshot }] = await answer(handler, 'carts/a/ask', { type: 'add', cents: 2 });
    await call(handler, 'carts/a/send', { type: 'pay' }, { 'idempotency-key': 'k' });
    const seen = [await stream.next(), await stream.next(), await stream.next()];
    expect(seen).toMatchObject([{ exists: false }, snapshot, { value: { shipping: 'picking' } }]);
    const resumed = await call(handler, 'carts/a/watch', undefined, {
      'last-event-id': `${snapshot.revision}`,
    });
    // The keep-alive shows that the service could confirm its view.
    expect(await resumed.text()).toBe(
      `id: ${seen[2].revision}\ndata: ${JSON.stringify(seen[2])}\n\n:\nretry: 500\n\n`,
    );
    const site = siteOf(app.handler({ authorize: () => true }), app.handler({ authorize: () => true }));
    const [url, options] = [`${site.url}/notes/a`, { fetch: site.fetch }];
    await app.actor(Note, 'a').send({ type: 'write' });
    const [snapshots, logs] = [follow(remoteActor(url, options)), follow(remoteLog(url, options))];
    await eventually(() => expect(snapshots.at(-1)?.progress).toEqual({ text: 'draft' }));
    finish();
    await eventually(() => expect(logs.at(-1)?.entries).toEqual([{ position: 1, value: 'final' }]));
    await eventually(() => expect(site.open).toBe(1));
    // If the reply to a join had been refused, this would open another stream.
    const later = follow(remoteActor(`${site.url}/carts/a`, options));
    await eventually(() => expect([later.length, site.open]).toEqual([1, 1]));
  } finally {
    unfollowAll();
    expect(await cluster.remove()).toEqual([]);
  }
}, 120_000);
