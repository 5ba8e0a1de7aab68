// A cluster in virtual time for each spec of a file, and the manifests that the policy specs share.
import { type Cluster, startCluster } from 'troupe';

export function clusterPerSpec(options: Parameters<typeof startCluster>[0] = {}) {
  const state = { cluster: undefined as unknown as Cluster, warnings: [] as string[] };
  beforeEach(async () => {
    state.warnings = [];
    const onWarning = (text: string) => void state.warnings.push(text);
    state.cluster = await startCluster({ time: 'virtual', seed: 1, onWarning, ...options });
  });
  afterEach(() => state.cluster.close());
  return state;
}

export const pod = (name: string, container: object = {}, spec: object = {}) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name },
  spec: { containers: [{ name: 'main', image: 'nginx', ...container }], ...spec },
});

export const deployment = (replicas: number, container: object = {}) => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web' },
  spec: {
    replicas,
    selector: { matchLabels: { app: 'web' } },
    template: { metadata: { labels: { app: 'web' } }, spec: pod('', container).spec },
  },
});

export const claim = (name: string, storage: string, storageClassName = 'fast') => ({
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name },
  spec: { storageClassName, accessModes: ['ReadWriteOnce'], resources: { requests: { storage } } },
});

export async function eventMessages(cluster: Pick<Cluster, 'resource'>, reason: string): Promise<unknown[]> {
  const { items } = await cluster.resource('events').list();
  return items.filter((event) => event.reason === reason).map(({ message }) => message);
}
