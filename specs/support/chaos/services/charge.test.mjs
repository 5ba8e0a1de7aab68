import { test } from 'node:test';
import { NoAnswerError, startLab } from 'troupe/lab';
import { imageOf, postgresImage } from './image.mjs';

test('a lost reply of the database charges nobody twice', async (t) => {
  const images = [imageOf('app:local', [process.execPath], { app: 'dist' }), postgresImage()];
  const options = { images, manifests: ['chaos/app.yaml', 'chaos/db.yaml'], report: 'out/charge' };
  const lab = await startLab({ ...options, title: t.name, nodes: 1 });
  t.after(() => lab.stop());
  const { host, port } = await lab.forward('service/app');
  async function call(method, path) {
    const response = await fetch(`http://${host}:${port}${path}`, { method });
    if (response.status === 503) throw new NoAnswerError('status 503');
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  }

  const add = (n) => call('POST', `/charges/${n}`);
  const read = () => call('GET', '/charges');
  // The writer waits until the service has repeated its charge.
  const charges = lab.writes({ name: 'charges', add, read, intervalMs: 100, timeoutMs: 30_000 });
  await charges.acknowledged(5);
  const between = { target: { kind: 'Pod', name: 'db-0' }, peers: { kind: 'Deployment', name: 'app' } };
  const lostReply = await lab.inject({ type: 'partition', ...between, port: 5432, direction: 'out' });
  await lostReply.hit();
  await lab.run({ type: 'wait', duration: '5s' });
  await lostReply.heal();
  await charges.acknowledged(5);
  await charges.check();
});
