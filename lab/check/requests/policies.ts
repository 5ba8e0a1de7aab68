// Finds the requests that the application's NetworkPolicies drop: those of its routes, of its pods to the Services
// whose addresses they have, and of its pods to the DNS server.
import { type ClusterObjects, indexObjects } from '../../../schemas/diagnosis/diagnose.ts';
import { blockingPolicies, type Peer, peerOf } from '../../../schemas/diagnosis/policies.ts';
import { type Blockage, blockageOf, portOf, type ServicePort } from '../../../schemas/diagnosis/requests.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { labelOf } from '../../engine/objects.ts';
import type { Address } from '../addresses.ts';
import { type Application, isBatch, objectsOf, podOf, type Workload } from '../application.ts';
import type { Observation } from '../findings.ts';
import { isStub } from '../input.ts';
import { clientPortOf } from '../measure.ts';
import type { Run } from '../trial.ts';

type Found = Omit<Observation, 'run'>;

const DNS = { type: 'pod', namespace: 'kube-system', labels: { 'k8s-app': 'kube-dns' } } as const;
const DNS_PORT = { number: 53, protocol: 'UDP', name: 'dns' };
const DNS_RULE = {
  to: [{ namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': DNS.namespace } } }],
  ports: ['UDP', 'TCP'].map((protocol) => ({ protocol, port: DNS_PORT.number })),
};

export interface Call {
  /** Who sends the requests. */
  readonly name: string;
  readonly peers: readonly Peer[];
  readonly caller?: Workload;
  readonly service: Service;
  readonly port: ServicePort;
  readonly isCertain: boolean;
}

/** The stored policies, a pod for each workload, and the namespaces whose labels the manifests define. */
export function installedNetwork({ snapshot }: Run, { objects, workloads }: Application): ClusterObjects {
  const namespaces = objects.filter((one) => one.kind === 'Namespace' && !isStub(one));
  return indexObjects([
    ...objectsOf(snapshot.objects, 'networkpolicies'),
    ...namespaces,
    ...workloads.map(podOf),
  ]);
}

export function policyProblems(
  app: Application,
  network: ClusterObjects,
  routed: readonly Call[],
  addresses: readonly { readonly caller: Workload; readonly address: Address }[],
): Found[] {
  const direct = addresses.flatMap(({ caller, address: { service, port, isShared, isAwaited } }): Call[] => {
    const servicePort = service && portOf(service, port ?? clientPortOf(service));
    if (!servicePort || (caller.services.includes(service) && caller.replicas < 2)) return [];
    const peers = [peerOf(podOf(caller), network)];
    const isCertain = (isAwaited || !isShared) && !caller.services.includes(service);
    return [{ name: caller.label, peers, caller, service, port: servicePort, isCertain }];
  });
  const open = objectsOf(app.objects, 'services').flatMap((service): Call[] => {
    const port = portOf(service, clientPortOf(service));
    const isExposed = service.spec?.type === 'LoadBalancer' || service.spec?.type === 'NodePort';
    if (!port || (!isExposed && [...routed, ...direct].some((call) => call.service === service))) return [];
    const peers = [{ type: isExposed ? 'external' : 'anyone' } as const];
    return [
      { name: isExposed ? 'outside the cluster' : 'any client', peers, service, port, isCertain: false },
    ];
  });
  const outcomes = [...routed, ...direct, ...open].map((call) => ({
    call,
    blocked: follow(app, network, call),
  }));
  const dropped = outcomes.flatMap(({ call, blocked }): Found[] => {
    if (!blocked) return [];
    const { policy, path, message, podPort, server } = blocked;
    const { name, caller, service, isCertain } = call;
    // Charts give all their pods the same settings, and allow only those that use them.
    const othersArrive =
      !!caller && outcomes.some((one) => one.call.service === service && one.call.caller && !one.blocked);
    if (othersArrive && !isCertain && !podPort) return [];
    const isOwn = !!caller?.services.includes(service);
    const object = labelOf(policy);
    return [
      {
        id: 'network-policy',
        severity: podPort || (!othersArrive && (isCertain || (caller && !isOwn))) ? 'error' : 'warning',
        advisory: caller ? !isCertain : call.peers[0]!.type === 'anyone' && app.workloads.length > 1,
        object,
        path,
        workload: server.label,
        effect: `Every request from ${name} to ${labelOf(service)} is dropped`,
        cause: `${object} ${message}`,
        advice: podPort
          ? "Allow the pod's port"
          : 'Allow the connection. A peer in another namespace needs a namespaceSelector',
        edits: podPort ? [{ object, path, value: podPort }] : undefined,
      },
    ];
  });
  const resolving = new Set(
    addresses.flatMap(({ caller, address }) =>
      (address.service || !address.isShared) && address.host !== 'localhost' ? caller : [],
    ),
  );
  return [...app.workloads.flatMap((one) => blockedDns(one, resolving.has(one), network)), ...dropped];
}

/** Undefined if the request reaches a workload of the Service. */
function follow(
  app: Application,
  network: ClusterObjects,
  call: Call,
): (Blockage & { server: Workload }) | undefined {
  const { service, port: servicePort, peers, caller } = call;
  const servers = app.workloads.filter((one) => one.services.includes(service) && !isBatch(one));
  const blockages = servers.map((server) => {
    const to = podOf(server);
    const leaving =
      caller &&
      !server.pod.hostNetwork &&
      blockageOf(
        { isolated: podOf(caller), direction: 'egress' },
        { peers: [peerOf(to, network)], servicePort, to },
        network,
      );
    const blockage =
      leaving ||
      (!caller?.pod.hostNetwork &&
        blockageOf({ isolated: to, direction: 'ingress' }, { peers, servicePort, to }, network));
    return blockage ? { ...blockage, server } : undefined;
  });
  return blockages.includes(undefined) ? undefined : blockages[0];
}

function blockedDns(workload: Workload, hasNames: boolean, network: ClusterObjects): Found[] {
  const { pod, label } = workload;
  const blocking = (peer: Peer) =>
    blockingPolicies(podOf(workload), 'egress', { peer, port: DNS_PORT }, network);
  // kube-system has only the label with its name, unless somebody adds others.
  const [[certain], [policy]] = [blocking(DNS), blocking({ ...DNS, namespaceLabels: {} })];
  if (!policy || pod.dnsPolicy === 'None' || !(hasNames || policy.spec?.egress?.length)) return [];
  const object = labelOf(policy);
  const path = 'spec.egress';
  return [
    {
      id: 'network-policy',
      severity: hasNames && certain ? 'error' : 'warning',
      object,
      path,
      workload: label,
      effect: `Every DNS query of ${label} is dropped, so it can resolve no name`,
      cause: `${object} isolates the pods, and no egress rule allows UDP port 53 of the DNS server in kube-system`,
      advice: 'Allow DNS',
      edits: [{ object, path, value: [...(policy.spec?.egress ?? []), DNS_RULE] }],
    },
  ];
}
