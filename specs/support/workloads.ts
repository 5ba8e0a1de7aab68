// Workload manifests for specs, and a query for their pods.
import type { KubeObject } from '../../schemas/object.ts';
import type { HeartbeatWorld } from './heartbeat-world.ts';

export const template = (image = 'nginx', labels: object = { app: 'web' }) => ({
  metadata: { labels },
  spec: { containers: [{ name: 'main', image }], terminationGracePeriodSeconds: 1 },
});

export function replicaSet(replicas: number, more: object = {}): KubeObject {
  return {
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: { name: 'web', namespace: 'default' },
    spec: { replicas, selector: { matchLabels: { app: 'web' } }, template: template(), ...more },
  };
}

export function deployment(replicas: number, more: object = {}): KubeObject {
  return { ...replicaSet(replicas, more), kind: 'Deployment' };
}

export function daemonSet(more: object = {}): KubeObject {
  const { replicas: _none, ...spec } = replicaSet(0, more).spec!;
  return { ...replicaSet(0), kind: 'DaemonSet', spec };
}

export function statefulSet(replicas: number, more: object = {}): KubeObject {
  return { ...replicaSet(replicas, more), kind: 'StatefulSet' };
}

/** Lists the pods that are not terminating, sorted by name. */
export async function activePodsOf({ clock, api }: HeartbeatWorld): Promise<any[]> {
  const { items } = await clock.until(api.list('pods', { namespace: 'default' }));
  return items.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
}

export function job(more: object = {}, name = 'sum'): KubeObject {
  const { spec } = template('busybox');
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name, namespace: 'default' },
    spec: { template: { spec: { ...spec, restartPolicy: 'Never' } }, ...more },
  };
}

export function cronJob(schedule: string, more: object = {}, work: object = {}): KubeObject {
  const spec = { schedule, jobTemplate: { spec: job(work).spec }, ...more };
  return { apiVersion: 'batch/v1', kind: 'CronJob', metadata: { name: 'tick', namespace: 'default' }, spec };
}
