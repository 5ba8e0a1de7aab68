import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { NoAnswerError, startLab } from 'troupe/lab';
import { imageOf, postgresImage } from './image.mjs';

test('a read returns the last price, also while the database is unreachable', async (t) => {
  const images = [imageOf('app:local', [process.execPath], { app: 'dist' }), postgresImage()];
  const options = { images, manifests: ['chaos/app.yaml', 'chaos/db.yaml'], report: 'out/price' };
  // A correct service does not answer without its database.
  const accept = ['no-answer:a read returns the last price'];
  const lab = await startLab({ ...options, accept, title: t.name, nodes: 1 });
  t.after(() => lab.stop());
  const { host, port } = await lab.forward('service/app');
  async function call(method, path) {
    const response = await fetch(`http://${host}:${port}${path}`, { method });
    if (response.status === 503) throw new NoAnswerError('status 503');
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  }

  const db = new pg.Pool({ ...(await lab.forward('service/db')), user: 'postgres' }).on('error', () => {});
  async function readsLastPrice() {
    const { rows } = await db.query('UPDATE prices SET cents = cents + 1 RETURNING cents');
    assert.ok((await call('GET', '/price')) >= rows[0].cents, 'the price is stale');
  }
  await lab.check('a read returns the last price at first', readsLastPrice);
  const reads = lab.keepChecking('a read returns the last price', readsLastPrice, { timeoutMs: 10_000 });
  const between = { target: { kind: 'Pod', name: 'db-0' }, peers: { kind: 'Deployment', name: 'app' } };
  await lab.run({ type: 'partition', ...between, port: 5432, duration: '8s' });
  await lab.check('a read returns the last price afterwards', readsLastPrice);
  await reads.stop();
});
