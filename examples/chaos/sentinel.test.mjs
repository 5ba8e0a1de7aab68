import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { startLab } from 'troupe/lab';
import { imageOf } from './image.mjs';

test('Redis Sentinel loses the writes of a primary that is cut off, unless clients WAIT', async (t) => {
  const lab = await startLab({
    nodes: 1,
    images: [imageOf('redis:local', ['redis-server', 'redis-cli'])],
    manifests: `${import.meta.dirname}/sentinel.yaml`,
    report: 'out/sentinel',
    accept: ['writes:plain'], // The loss that this test expects
  });
  const clients = [];
  t.after(() => lab.stop().finally(() => clients.map((redis) => redis.disconnect())));

  async function connectTo(pod) {
    // The client is on its server's side of the partition.
    const { host, port } = await lab.forward(pod, { port: 6379, from: pod });
    const redis = new Redis({ host, port }).on('error', () => {});
    clients.push(redis);
    return redis;
  }
  function untilRole(target, role) {
    const command = ['sh', '-c', `until redis-cli role | grep -x ${role}; do sleep 1; done`];
    return lab.run({ type: 'exec', target, command, timeout: '2m' });
  }
  const [first, second, replica] = await Promise.all(
    ['pod/primary', 'pod/primary', 'pod/replica'].map(connectTo),
  );
  const read = (key) => async () => (await replica.lrange(key, 0, -1)).map(Number);
  const plain = lab.writes({ name: 'plain', add: (n) => first.rpush('plain', n), read: read('plain') });
  const addAndWait = async (n) => {
    await second.rpush('wait', n);
    assert.equal(await second.wait(1, 1000), 1, 'no replica has the write');
  };
  const waited = lab.writes({ name: 'wait', add: addAndWait, read: read('wait') });

  await waited.acknowledged(100);
  const partition = await lab.inject({
    type: 'partition',
    target: { kind: 'Pod', name: 'primary' },
    peers: { kind: 'Pod', selector: 'app=redis' },
  });
  await untilRole('replica', 'master');
  await partition.heal();
  await untilRole('primary', 'slave');

  t.diagnostic(`wait: all ${(await waited.check()).acknowledged} acknowledged writes are stored`);
  await assert.rejects(plain.check(), ({ message, result }) => {
    t.diagnostic(message);
    return result?.lost.length > 0;
  });
});
