// Runs the DNS server alone in a worker thread, with a zone of Services and real sockets. Posts its port to the parent
// thread.
//
// The view is a stub that is always synced, and the forwarder never queries an upstream server.

import { parentPort, workerData } from 'node:worker_threads';
import { DnsQueryHandler } from '../actors/node/agent/network/dns/query-handler.ts';
import { namesViewOf } from '../actors/node/agent/network/dns/service-names.ts';
import { Zone } from '../actors/node/agent/network/dns/zone.ts';
import { ServiceTable } from '../actors/node/agent/network/services/table.ts';
import { DNS_LIMITS } from '../actors/node/drivers/dns/limits.ts';
import { RealDnsSockets } from '../actors/node/drivers/dns/real-sockets.ts';
import { silentTrace, systemClock, systemRandom } from '../messaging/system/index.ts';
import type { KubeObject } from '../schemas/object.ts';

const { services } = workerData as { services: readonly KubeObject[] };
const table = new ServiceTable();
for (const service of services) table.set('services', service);
const view = {
  hasSynced: true,
  waitForSync: async () => {},
  keys: () => table.keys(),
  service: (key: string) => table.service(key),
  slices: (key: string) => table.slicesOf(key),
  onChange: () => () => {},
};
const zone = new Zone({
  view: namesViewOf(view),
  random: systemRandom(),
  domain: 'cluster.local',
  address: () => undefined,
});
const handler = new DnsQueryHandler({
  zone,
  forwarder: { forward: async () => undefined },
  trace: silentTrace,
});
const sockets = new RealDnsSockets(systemClock(), DNS_LIMITS);
const listener = await sockets.listen(
  { address: '127.0.0.1', port: 0 },
  (bytes, transport) => handler.answer(bytes, transport),
  () => {},
);
parentPort!.postMessage(listener.place.port);
