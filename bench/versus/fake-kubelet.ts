// One process that stands in for all kubelets of Kubernetes. It does the least that the control plane needs: it renews
// leases, reports each bound pod Running with one write, and removes terminating pods. It records no Events.
import { repeat } from '../repeat.ts';
import { Api, type Endpoint, type Item } from './api.ts';
import { NODES } from './side.ts';

const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases';
const RENEW_MS = 10_000;
const IN_FLIGHT = 64;

const api = new Api(JSON.parse(process.env.BENCH_ENDPOINT!) as Endpoint);
const now = (): string => new Date().toISOString().replace('Z', '000Z');
const condition = (type: string): object => ({ type, status: 'True', lastTransitionTime: now() });
process.once('disconnect', () => process.exit(1));

// After a restart of the control plane, the nodes exist.
await repeat(process.argv.includes('registered') ? 0 : NODES, 8, async (index) => {
  const name = `n${index}`;
  const capacity = { cpu: '8', memory: '32Gi', pods: '110' };
  const status = { capacity, allocatable: capacity, conditions: [condition('Ready')] };
  await api.send('POST', '/api/v1/nodes', {
    metadata: { name, labels: { 'kubernetes.io/hostname': name } },
    status,
  });
  await api.send('POST', LEASES, { metadata: { name }, spec: { holderIdentity: name, renewTime: now() } });
});
let renewals = 0;
setInterval(() => {
  void api.send('PATCH', `${LEASES}/n${renewals++ % NODES}`, { spec: { renewTime: now() } });
}, RENEW_MS / NODES);

/** The latest state of each pod that needs a write. */
const pending = new Map<string, Item>();
let workers = 0;

function sync({ metadata }: Item): Promise<unknown> {
  const path = `/api/v1/namespaces/${metadata.namespace}/pods/${metadata.name}`;
  if (metadata.deletionTimestamp) return api.send('DELETE', `${path}?gracePeriodSeconds=0`);
  const state = { running: { startedAt: now() } };
  const status = {
    phase: 'Running',
    conditions: ['PodScheduled', 'Initialized', 'ContainersReady', 'Ready'].map(condition),
    containerStatuses: [{ name: 'main', image: 'nginx:1.27', ready: true, started: true, state }],
  };
  return api.send('PATCH', `${path}/status`, { status });
}

async function work(): Promise<void> {
  workers += 1;
  for (const [uid, pod] of pending) {
    pending.delete(uid);
    await sync(pod).catch((error: { statusCode?: number }) => {
      if (error.statusCode !== 404) throw error;
    });
  }
  workers -= 1;
}

function onPod(type: string, pod: Item): void {
  const { deletionGracePeriodSeconds } = pod.metadata as { deletionGracePeriodSeconds?: number };
  if (type !== 'ADDED' && !deletionGracePeriodSeconds) return;
  pending.set(pod.metadata.uid, pod);
  if (workers < IN_FLIGHT) void work();
}

await api.watch('/api/v1/pods', onPod, '&fieldSelector=spec.nodeName!%3D');
process.send?.('ready');
