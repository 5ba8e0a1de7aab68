// Random Service requests of simulated clients, separate from the Services that the node checks use. A few Services
// compete for fewer node ports and cluster IPs, and are created, deleted and patched with new types and ports.
import { poolConfig } from '../../../actors/service/load-balancer/config.ts';
import type { Random } from '../../../messaging/ports.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { NAMESPACE } from './kinds.ts';
import { LAB } from './shapes.ts';
import type { ClientRequest } from './storage-requests.ts';

const NAMES = 4;
const NODE_PORTS = [30_001, 30_002] as const;
const ADDRESSES = ['10.96.0.11', '10.96.0.12'] as const;
const TYPES = ['ClusterIP', 'NodePort', 'LoadBalancer', 'ExternalName'] as const;

/** A load balancer pool with fewer addresses than the Services may need. */
export const POOL: KubeObject = poolConfig('198.51.100.1-198.51.100.2');

/** Draws a client's next Service request. */
export function serviceRequest(random: Random): ClientRequest {
  const target = { plural: 'services', name: `s${random.below(NAMES)}` };
  const draw = random.next();
  if (draw < 0.2) return { ...target, verb: 'delete', body: {} };
  const spec = specOf(random);
  if (draw < 0.6) return { ...target, verb: 'patch', body: { spec } };
  const metadata = { name: target.name, namespace: NAMESPACE };
  const clusterIP =
    spec.type !== 'ExternalName' && random.next() < 0.5 ? { clusterIP: oneOf(ADDRESSES, random) } : {};
  const body = { apiVersion: 'v1', kind: 'Service', metadata, spec: { ...spec, ...clusterIP } };
  return { ...target, verb: 'create', body };
}

function specOf(random: Random) {
  const type = oneOf(TYPES, random);
  const hasNodePort = type !== 'ClusterIP' && random.next() < 0.5;
  const port = {
    name: 'tcp',
    port: 80,
    targetPort: 80 + random.below(2),
    ...(hasNodePort && { nodePort: oneOf(NODE_PORTS, random) }),
  };
  const isLocal = type === 'LoadBalancer' && random.next() < 0.5;
  return {
    type,
    selector: { app: LAB },
    ports: [port, { name: 'udp', port: 80, protocol: 'UDP' }],
    ...(type === 'ExternalName' && { externalName: 'a.example' }),
    ...(isLocal && { externalTrafficPolicy: 'Local' }),
  };
}

function oneOf<T>(all: readonly T[], random: Random): T {
  return all[random.below(all.length)]!;
}
