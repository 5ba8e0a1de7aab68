import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { startLab } from 'troupe/lab';
import { imageOf } from './image.mjs';

const server = process.env.NATS_SERVER || 'nats-server';
assert.doesNotMatch(`${execFileSync(server, ['-v'])}`, /v2\.\d\./, 'set NATS_SERVER to 2.10 or later');

test('JetStream loses acknowledged messages in a power cut, unless it syncs each one', async (t) => {
  const lab = await startLab({
    nodes: 1,
    images: [imageOf('nats:local', [server])],
    manifests: `${import.meta.dirname}/jetstream.yaml`,
    report: 'out/jetstream',
    accept: ['writes:default'], // The loss that this test expects
  });
  const connections = [];
  t.after(() => lab.stop().finally(() => Promise.all(connections.map((nc) => nc.close()))));

  async function publishTo(name) {
    const { host, port } = await lab.forward(`pod/${name}`, { port: 4222 });
    const nc = await connect({ servers: `${host}:${port}`, pingInterval: 2000, maxReconnectAttempts: -1 });
    connections.push(nc);
    const manager = await jetstreamManager(nc);
    await manager.streams.add({ name: 'orders', subjects: ['orders.*'] });
    // A new stream is not on disk yet, and would be lost as a whole.
    await lab.run({ type: 'exec', target: name, command: ['sync', '-f', '/data'] });
    const add = (n) => manager.jetstream().publish(`orders.${n}`);
    const read = async () => {
      const { state } = await manager.streams.info('orders', { subjects_filter: '>' });
      return Object.keys(state.subjects ?? {}).map((subject) => Number(subject.split('.')[1]));
    };
    return lab.writes({ name, add, read });
  }
  const [unsynced, synced] = await Promise.all(['default', 'sync-always'].map(publishTo));

  await Promise.all([unsynced.acknowledged(300), synced.acknowledged(300)]);
  await lab.run({ type: 'node-kill', target: 'n1', duration: '3s' });
  await lab.run({ type: 'settle' });
  await Promise.all([unsynced.acknowledged(300), synced.acknowledged(300)]);

  const { acknowledged } = await synced.check();
  t.diagnostic(`sync-always: all ${acknowledged} acknowledged writes are stored`);
  await assert.rejects(unsynced.check(), ({ message, result }) => {
    t.diagnostic(message);
    return result?.lost.length > 0;
  });
});
