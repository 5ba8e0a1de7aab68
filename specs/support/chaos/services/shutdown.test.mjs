import { test } from 'node:test';
import { NoAnswerError, startLab } from 'troupe/lab';
import { imageOf, postgresImage } from './image.mjs';

test('a rollout fails no request', async (t) => {
  const images = [imageOf('app:local', [process.execPath], { app: 'dist' }), postgresImage()];
  const options = { images, manifests: ['chaos/app.yaml', 'chaos/db.yaml'], report: 'out/shutdown' };
  const lab = await startLab({ ...options, title: t.name, nodes: 1 });
  t.after(() => lab.stop());
  const { host, port } = await lab.forward('service/app');
  async function call(method, path) {
    const response = await fetch(`http://${host}:${port}${path}`, { method });
    if (response.status === 503) throw new NoAnswerError('status 503');
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  }

  const add = () => call('GET', '/report');
  const load = lab.writes({ name: 'requests', add, concurrency: 8, timeoutMs: 30_000, maxFailed: 0 });
  await load.acknowledged(20);
  await lab.run({ type: 'rollout', object: 'deployment/app' });
  await lab.run({ type: 'settle' });
  await load.acknowledged(20);
  await load.check();
});
