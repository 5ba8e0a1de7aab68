import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NoAnswerError, startLab } from 'troupe/lab';
import { imageOf, postgresImage } from './image.mjs';

test('an order is shipped even if the service crashes after storing it', async (t) => {
  const images = [imageOf('app:local', [process.execPath], { app: 'dist' }), postgresImage()];
  const options = { images, manifests: ['chaos/app.yaml', 'chaos/db.yaml'], report: 'out/order' };
  const lab = await startLab({ ...options, title: t.name, nodes: 1 });
  t.after(() => lab.stop());
  const { host, port } = await lab.forward('service/app');
  async function call(method, path) {
    const response = await fetch(`http://${host}:${port}${path}`, { method });
    if (response.status === 503) throw new NoAnswerError('status 503');
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  }

  await call('POST', '/orders/1'); // The service now has an open connection to the database.
  const db = { kind: 'Pod', name: 'db-0' };
  const app = { kind: 'Deployment', name: 'app' };
  const lostReply = await lab.inject({ type: 'partition', target: db, peers: app, direction: 'out' });
  call('POST', '/orders/2').catch(() => {});
  await lostReply.hit();
  await lab.run({ type: 'container-kill', target: app });
  await lostReply.heal();
  await lab.check('every order has a shipment', async () => {
    assert.deepEqual(await call('GET', '/shipments'), await call('GET', '/orders'));
  });
});
