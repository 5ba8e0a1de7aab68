import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { startLab } from 'troupe/lab';
import { postgresImage } from './image.mjs';

test('PostgreSQL loses committed rows in a power cut without fsync or synchronous_commit', async (t) => {
  const lab = await startLab({
    nodes: 1,
    images: [postgresImage()],
    manifests: `${import.meta.dirname}/postgres.yaml`,
    report: 'out/postgres',
    accept: ['writes:fsync-off', 'writes:async-commit'], // The losses that this test expects
  });
  const pools = [];
  t.after(() => lab.stop().finally(() => Promise.all(pools.map((db) => db.end()))));

  async function insertInto(name) {
    const { host, port } = await lab.forward(`pod/${name}`, { port: 5432 });
    const db = new pg.Pool({
      host,
      port,
      user: 'postgres',
      connectionTimeoutMillis: 9000,
      query_timeout: 9000,
    });
    db.on('error', () => {}); // The pool replaces an idle connection that breaks.
    pools.push(db);
    await db.query('SET LOCAL synchronous_commit = on; CREATE TABLE orders (n int)');
    await lab.run({ type: 'exec', target: name, command: ['sync', '-f', '/data'] });
    const add = (n) => db.query('INSERT INTO orders VALUES ($1)', [n]);
    const read = async () => (await db.query('SELECT n FROM orders')).rows.map(({ n }) => n);
    return lab.writes({ name, add, read });
  }
  const all = await Promise.all(['default', 'fsync-off', 'async-commit'].map(insertInto));

  await Promise.all(all.map((writes) => writes.acknowledged(200)));
  await lab.run({ type: 'node-kill', target: 'n1', duration: '3s' });
  await lab.run({ type: 'settle' });
  await Promise.all(all.map((writes) => writes.acknowledged(50)));

  const [synced, ...unsynced] = all;
  t.diagnostic(`default: all ${(await synced.check()).acknowledged} acknowledged writes are stored`);
  for (const writes of unsynced)
    await assert.rejects(writes.check(), ({ message, result }) => {
      t.diagnostic(message);
      return result?.lost.length > 0;
    });
});
