import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NoAnswerError, startLab } from 'troupe/lab';
import { imageOf, postgresImage } from './image.mjs';

test('a crash during transfers loses no money', async (t) => {
  const images = [imageOf('app:local', [process.execPath], { app: 'dist' }), postgresImage()];
  const options = { images, manifests: ['chaos/app.yaml', 'chaos/db.yaml'], report: 'out/transfer' };
  const lab = await startLab({ ...options, title: t.name, nodes: 1 });
  t.after(() => lab.stop());
  const { host, port } = await lab.forward('service/app');
  async function call(method, path) {
    const response = await fetch(`http://${host}:${port}${path}`, { method });
    if (response.status === 503) throw new NoAnswerError('status 503');
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  }

  const load = lab.writes({ name: 'transfers', concurrency: 8, add: (n) => call('POST', `/transfers/${n}`) });
  await load.acknowledged(20);
  await lab.run({ type: 'container-kill', target: { kind: 'Deployment', name: 'app' } });
  await load.acknowledged(20);
  await load.stop();
  await lab.check('the accounts hold 10,000 in total', async () => {
    assert.equal(await call('GET', '/total'), 10_000);
  });
});
