// The shapes of the pods that simulated clients create. Each seed's swarm draws a subset. nodes.ts defines the behavior
// of their images.
import type { Random } from '../../../messaging/ports.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { NAMESPACE } from './kinds.ts';
import { usedClaim } from './storage-requests.ts';

/**
 * The shapes that seeds draw from. `prepared` has init containers, `accompanied` a sidecar, `configured` a ConfigMap
 * volume, and `probed` probes.
 */
export const SHAPES = ['server', 'job', 'prepared', 'accompanied', 'configured', 'probed'] as const;
/** `storing` mounts a PersistentVolumeClaim. */
export type Shape = (typeof SHAPES)[number] | 'storing';

export const SHAPE_LABEL = 'lab.troupe.dev/shape';
/** The ConfigMap that all `configured` pods mount, and the file that contains its version. */
export const SETTINGS = 'settings';
export const SETTINGS_FILE = '/etc/settings/version';

/** The `app` label of all these pods. Two Services select it: one with a cluster IP, and one headless. */
export const LAB = 'lab';
export const SERVICES = { packets: 'front', names: 'all' } as const;

/** `step` eventually succeeds, `server` runs forever, `job` exits with a random code, and `web` fails some probes. */
export const IMAGE = { step: 'step', server: 'nginx', job: 'job', web: 'web' } as const;

export function podOf(shape: Shape, name: string, random: Random): KubeObject {
  const requests = { cpu: `${100 + 100 * random.below(15)}m` };
  const main = { name: 'main', image: IMAGE.server, resources: { requests } };
  const spec = {
    restartPolicy: 'Always',
    terminationGracePeriodSeconds: 1 + random.below(5),
    containers: [main],
    ...specOf(shape, main, random),
  };
  const metadata = { name, namespace: NAMESPACE, labels: { app: LAB, [SHAPE_LABEL]: shape } };
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec };
}

/**
 * A Service that selects all pods of the clients. Its traffic is node-local, to test the draining of a node's last pod.
 */
export function serviceOf(name: string): KubeObject {
  const routing = name === SERVICES.names ? { clusterIP: 'None' } : { internalTrafficPolicy: 'Local' };
  const spec = { selector: { app: LAB }, ports: [{ port: 80 }], ...routing };
  return { apiVersion: 'v1', kind: 'Service', metadata: { name, namespace: NAMESPACE }, spec };
}

function specOf(shape: Shape, main: object, random: Random): object {
  const steps = ['init-1', 'init-2'].map((name) => ({ name, image: IMAGE.step }));
  switch (shape) {
    case 'server':
      return {};
    case 'job': {
      const restartPolicy = ['Always', 'OnFailure', 'Never'][random.below(3)];
      return { restartPolicy, containers: [{ ...main, image: IMAGE.job }] };
    }
    case 'prepared':
      return { initContainers: steps };
    case 'accompanied': {
      const sidecar = { name: 'side', image: IMAGE.server, restartPolicy: 'Always' };
      const isJob = random.next() < 0.5;
      const work = isJob ? { restartPolicy: 'Never', containers: [{ ...main, image: IMAGE.job }] } : {};
      return { ...work, initContainers: [steps[0], sidecar, steps[1]] };
    }
    case 'configured': {
      const volumeMounts = [{ name: SETTINGS, mountPath: '/etc/settings' }];
      const volumes = [{ name: SETTINGS, configMap: { name: SETTINGS } }];
      return { volumes, containers: [{ ...main, volumeMounts }] };
    }
    case 'storing': {
      const claimName = usedClaim(random);
      const volumes = [{ name: 'data', persistentVolumeClaim: { claimName } }];
      const volumeMounts = [{ name: 'data', mountPath: '/data' }];
      return { volumes, containers: [{ ...main, volumeMounts }] };
    }
    case 'probed': {
      const readinessProbe = { httpGet: { port: 80 }, periodSeconds: 2, failureThreshold: 2 };
      const livenessProbe = { tcpSocket: { port: 80 }, periodSeconds: 5, failureThreshold: 2 };
      return { containers: [{ ...main, image: IMAGE.web, readinessProbe, livenessProbe }] };
    }
  }
}
