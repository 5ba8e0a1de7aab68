// The mistakes in the declaration of a NATS identity.
import { type Cluster, startCluster } from '../../../library/cluster.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 0, time: 'virtual' });
});
afterAll(() => cluster.close());

test.each([
  ['publish', '>', 'neither a wildcard'],
  ['subscribe', '*.dev.>', 'neither a wildcard'],
  ['subscribe', '_INBOX.>', 'neither a wildcard'],
  ['subscribe', 'a.> queue', 'must be a subject'],
  ['publish', 'a, troupe.dev.api.>', '"troupe.dev.api.>"'],
  ['publish', '$JS.API.>', 'must be a subject'],
  ['streams', '*', 'without wildcards'],
  ['streams', 'ORDERS/>', 'without wildcards'],
  ['streams', 'KV_troupe_dev', "Troupe's buckets"],
  ['buckets', 'troupe_dev', "Troupe's buckets"],
  ['read-only-buckets', 'a.b', 'must consist of'],
  ['object-stores', 'a.>', 'must consist of'],
  ['read-only-object-stores', 'troupe_dev', "Troupe's buckets"],
  ['advisories', '*/worker', 'without wildcards'],
  ['services', '*/web', 'of a Service'],
  ['kinds', 'carts', 'the plural and group'],
  ['kinds', '*.example.dev', 'the plural and group'],
  ['calls', 'roles.rbac.authorization.k8s.io', 'the plural and group'],
  ['watches', 'usercredentials', 'a built-in kind, or'],
  ['owns', 'pods', 'requires nats.troupe.dev/kinds'],
  ['lifetime', '1s', 'from 10s to 24h'],
  ['isolated', 'yes', '"true" or "false"'],
  ['stream', 'ORDERS', 'unknown annotation'],
  ['streams', 'A,B,C,D,E,F,G,H,I,J', 'the limit is 2000'],
])('%s: %s is refused', async (key, value, reason) => {
  const refusal = { code: 'INVALID', message: expect.stringContaining(reason) };
  const metadata = { name: 'bad', annotations: { [`nats.troupe.dev/${key}`]: value } };
  await expect(cluster.create({ apiVersion: 'v1', kind: 'ServiceAccount', metadata })).rejects.toMatchObject(
    refusal,
  );
});
