import { test } from 'node:test';
import { NoAnswerError, startLab } from 'troupe/lab';
import { imageOf, postgresImage } from './image.mjs';

test('an outage of the database does not restart the service', async (t) => {
  const images = [imageOf('app:local', [process.execPath], { app: 'dist' }), postgresImage()];
  const options = { images, manifests: ['chaos/app.yaml', 'chaos/db.yaml'], report: 'out/liveness' };
  const lab = await startLab({ ...options, title: t.name, nodes: 1 });
  t.after(() => lab.stop());
  const { host, port } = await lab.forward('service/app');
  async function call(method, path) {
    const response = await fetch(`http://${host}:${port}${path}`, { method });
    if (response.status === 503) throw new NoAnswerError('status 503');
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  }

  await call('GET', '/time');
  await lab.run({ type: 'pod-pause', target: 'db-0', duration: '30s' });
  await lab.check('the service answers again', async () => void (await call('GET', '/time')));
});
