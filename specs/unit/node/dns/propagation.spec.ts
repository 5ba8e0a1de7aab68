// How quickly DNS reflects endpoint changes. A real host publishes EndpointSlices and a real DNS server answers from
// them. Only the clock is fake, so any timer, batch or queue between them shows up as latency.

import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { NameServer } from '../../../../actors/node/agent/network/dns/name-server.ts';
import { ServiceInformer } from '../../../../actors/node/agent/network/services/informer.ts';
import { NO_RESOLVER } from '../../../../actors/node/agent/pod/dns.ts';
import { MemoryDnsSockets } from '../../../../drivers/dns/memory-sockets.ts';
import { MemoryFiles } from '../../../../drivers/files/memory.ts';
import { sharedAbortController } from '../../../../messaging/shared-abort.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { resolveService } from '../../../support/dns.ts';
import { KernelWorld, podNamed } from '../../../support/kernel-world.ts';
import { POD_KINDS } from '../../../support/kind-sets.ts';

const WITHIN_MS = 100;
const ADDRESS = '10.244.9.1';
const POD_COUNT = 20;

test("DNS reflects a change in a pod's readiness within 100 ms", async () => {
  const cluster = new KernelWorld().withKinds(POD_KINDS);
  const { clock } = cluster;
  await cluster.host('h1');
  const client = cluster.client();
  const agent = await cluster.agent('n1', false);
  const spec = { clusterIP: 'None', selector: { app: 'web' }, ports: [{ port: 80 }] };
  await clock.until(client.create({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'web' }, spec }));
  const pods: { pod: KubeObject; ip: string }[] = [];
  for (let index = 1; index <= POD_COUNT; index += 1) {
    const body = podNamed(`web-${index}`);
    body.metadata.labels = { app: 'web' };
    pods.push({ pod: await clock.until(client.create(body)), ip: `10.244.1.${index + 1}` });
  }
  await clock.advance(1_000);

  const world = cluster.of('n2');
  const controller = sharedAbortController();
  const { signal } = controller;
  const own = { node: 'n2', clock, trace: world.trace, signal };
  const storage = { files: new MemoryFiles(), limits: AGENT_LIMITS };
  const services = new ServiceInformer({ ...own, ...storage, world, subjects: subjectsOf(cluster.cluster) });
  const sockets = new MemoryDnsSockets(clock);
  const scope = { ...own, services, resolver: NO_RESOLVER, recordEvent: () => {} };
  const server = new NameServer(scope, world.random, sockets);
  services.start();
  await clock.until(services.waitForSync(signal));
  await clock.until(server.open(ADDRESS));

  const resolve = () => clock.until(resolveService(sockets, ADDRESS, 'web.default'));
  const ready = new Set<string>();
  /** Reports these pods as ready or not ready. */
  const reportReady = (some: typeof pods, isReady: boolean) => {
    for (const { pod, ip } of some) {
      const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False' }];
      void agent.report(pod, { phase: 'Running', podIP: ip, podIPs: [{ ip }], conditions });
      if (isReady) ready.add(ip);
      else ready.delete(ip);
    }
  };
  // Change one pod at a time with growing gaps, to expose any batching delay.
  for (const [index, pod] of pods.entries()) {
    reportReady([pod], true);
    await clock.advance(WITHIN_MS);
    expect(await resolve()).toEqual([...ready].sort());
    await clock.advance(index * 7);
  }
  reportReady(pods, false);
  await clock.advance(WITHIN_MS);
  expect(await resolve()).toEqual([]);
  reportReady(pods, true);
  await clock.advance(WITHIN_MS);
  expect(await resolve()).toEqual([...ready].sort());
  controller.abort();
  await server.stop();
});
