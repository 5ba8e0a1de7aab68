// A service with a limited credential repairs the stream messages on which its subscription threw.
import { mkdtempSync, rmSync } from 'node:fs';
import { hostKinds } from '../../index.ts';
import { encode } from '../../messaging/envelope.ts';
import { add, Journal, journalKind, STREAMS } from '../support/journal.ts';
import { startRealCluster, until } from '../support/real-cluster.ts';

test('retry delivers each once and in order, although the fixed release reads them again', async () => {
  const directory = mkdtempSync('/tmp/troupe-stream-repair-');
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const { client, nats } = cluster;
    await nats.store.jetStream!.createStream('ITEMS', STREAMS.ITEMS);
    const grant = ['--kind', 'journals.actors.troupe.dev', '--stream', 'ITEMS'];
    const issued = await cluster.troupe('credential', 'create', 'a', ...grant, '--nats', `${directory}/a`);
    const serve = (kind: typeof Journal) =>
      hostKinds({ definitions: [kind], contextFile: issued.stdout.trim() });
    const publish = (id: string, item: number) =>
      nats.bus.request(`items.${id}`, encode(add(item)), { timeoutMs: 10_000, headers: { Id: id } });
    const untilItems = (id: string, count: number) =>
      client.actor(Journal, id).until(({ status }) => status.context.items.length >= count);
    const actor = ({ headers }: any) => (headers.Id === 'slow' ? 'slow' : headers.Actor.trim());
    {
      await using _broken = await serve(journalKind({ actor }));
      await publish('slow', 1);
      await untilItems('slow', 1);
      // The next reader starts at the message that waits for this actor.
      await client.actor(Journal, 'slow').pause();
      await publish('slow', 2);
      for (const item of [1, 2, 3]) await publish('a', item);
      await until(
        'three dead letters',
        async () => (await client.failures())[0]?.messages === 3 || undefined,
      );
    }
    await using _fixed = await serve(journalKind({ actor: ({ headers }) => headers.Id }));
    await client.actor(Journal, 'slow').resume();
    await untilItems('slow', 2);
    const { cause } = (await client.failures())[0]!;
    expect(await client.actors(Journal, { cause }).retry()).toMatchObject({ messages: 3, failed: 0 });
    expect((await client.actor(Journal, 'a').get()).status.context.items).toEqual([1, 2, 3]);
    expect(await client.failures()).toEqual([]);
  } finally {
    rmSync(directory, { recursive: true, force: true });
    expect(await cluster.remove()).toEqual([]);
  }
}, 120_000);
