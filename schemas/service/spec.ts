// The codecs of a Service's spec and status.
import type * as t from 'io-ts';
import { meta } from '../meta.ts';
import { ATOMIC_MAP } from '../references.ts';
import { choice, flag, int32, int64, intOrString, text, time } from '../scalars.ts';
import { list, map, struct } from '../shape.ts';

export const protocol = choice('TCP', 'UDP', 'SCTP');

export const servicePort = struct(
  'ServicePort',
  { port: meta(int32, 'The port on the address of the Service.') },
  {
    appProtocol: meta(text, 'Application protocol, such as kubernetes.io/ws.'),
    name: meta(text, 'Unique in the Service; needed when there is more than one port.'),
    nodePort: meta(int32, 'The port on every node; allocated when absent.'),
    protocol: meta(protocol, { description: 'TCP or UDP. SCTP is stored, but not proxied.', default: 'TCP' }),
    targetPort: meta(intOrString, 'The port of the pods, by number or by name; the same port when absent.'),
  },
);

const affinityConfig = struct(
  'SessionAffinityConfig',
  {},
  {
    clientIP: meta(
      struct(
        'ClientIPConfig',
        {},
        {
          timeoutSeconds: meta(int32, {
            description: 'How long a client stays with its pod after its last connection.',
            default: 10_800,
          }),
        },
      ),
      'Applies when sessionAffinity is ClientIP.',
    ),
  },
);

export const serviceSpec = struct(
  'ServiceSpec',
  {},
  {
    allocateLoadBalancerNodePorts: meta(flag, {
      description: 'Whether node ports are allocated automatically for a LoadBalancer.',
      default: true,
    }),
    clusterIP: meta(
      text,
      'IP address of the Service; allocated when absent. None makes the Service headless.',
    ),
    clusterIPs: meta(list(text), {
      description: 'Its addresses; the first is clusterIP.',
      listType: 'atomic',
    }),
    externalIPs: meta(list(text), {
      description: 'Additional IPs on which nodes accept traffic for the Service.',
      listType: 'atomic',
    }),
    externalName: meta(text, 'For type ExternalName: the DNS name that the Service is an alias for.'),
    externalTrafficPolicy: meta(choice('Cluster', 'Local'), {
      description: 'Local: external traffic goes only to pods on the receiving node and keeps its source IP.',
      default: 'Cluster',
    }),
    healthCheckNodePort: meta(
      int32,
      'Port on which load balancers check a node for local endpoints; for policy Local.',
    ),
    internalTrafficPolicy: meta(choice('Cluster', 'Local'), {
      description: 'Local: internal traffic goes only to pods on the originating node.',
      default: 'Cluster',
    }),
    ipFamilies: meta(list(choice('IPv4', 'IPv6')), {
      description: 'Families of its addresses.',
      listType: 'atomic',
    }),
    ipFamilyPolicy: meta(
      choice('SingleStack', 'PreferDualStack', 'RequireDualStack'),
      'Single-stack or dual-stack.',
    ),
    loadBalancerClass: meta(text, 'Which load balancer serves it; the built-in one when absent.'),
    loadBalancerIP: meta(text, 'The requested load balancer IP.'),
    loadBalancerSourceRanges: meta(list(text), {
      description: 'Client CIDRs allowed through the load balancer; all when absent.',
      listType: 'atomic',
    }),
    ports: meta(list(servicePort), {
      description: 'Its ports.',
      listType: 'map',
      mergeKey: 'port',
      listMapKeys: ['port', 'protocol'],
    }),
    publishNotReadyAddresses: meta(flag, 'If true, also publishes pods that are not ready.'),
    selector: meta(map(text), {
      description: 'Selects the pods; without it, Endpoints are managed externally.',
      ...ATOMIC_MAP,
    }),
    sessionAffinity: meta(choice('None', 'ClientIP'), {
      description: 'ClientIP: connections from one address go to the same pod.',
      default: 'None',
    }),
    sessionAffinityConfig: meta(affinityConfig, 'How long a client stays with one pod.'),
    trafficDistribution: meta(
      text,
      'Which endpoints are preferred: PreferSameZone, PreferSameNode, PreferClose.',
    ),
    type: meta(choice('ClusterIP', 'NodePort', 'LoadBalancer', 'ExternalName'), {
      description: 'How the Service is exposed.',
      default: 'ClusterIP',
    }),
  },
);

const condition = struct(
  'Condition',
  { type: text, status: choice('True', 'False', 'Unknown') },
  { lastTransitionTime: time, message: text, observedGeneration: int64, reason: text },
);

const portStatus = struct('PortStatus', { port: int32, protocol: protocol }, { error: text });

export const serviceStatus = struct(
  'ServiceStatus',
  {},
  {
    conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }),
    loadBalancer: struct(
      'LoadBalancerStatus',
      {},
      {
        announcedBy: meta(text, 'The node that announces the address; set by the built-in load balancer.'),
        ingress: meta(
          list(
            struct(
              'LoadBalancerIngress',
              {},
              { hostname: text, ip: text, ipMode: text, ports: list(portStatus) },
            ),
          ),
          { description: 'External addresses of the load balancer.', listType: 'atomic' },
        ),
      },
    ),
  },
);

export type ServicePort = t.TypeOf<typeof servicePort>;
export type ServiceSpec = t.TypeOf<typeof serviceSpec>;
export type ServiceStatus = t.TypeOf<typeof serviceStatus>;
