// Invariants of Services. After the cluster has settled, a Service's EndpointSlices list its ready pods, and every node
// routes and resolves the Service to those endpoints. These checks query the nodes directly. In addition, no stored
// Service shares an IP or node port with another.

import { decode, encode } from 'dns-packet';
import { AGENT_LIMITS } from '../../../actors/node/agent/limits.ts';
import { compileServiceRoutes } from '../../../actors/node/agent/network/proxy/compile.ts';
import { RouteTable } from '../../../actors/node/agent/network/proxy/route-table.ts';
import { ServiceTable } from '../../../actors/node/agent/network/services/table.ts';
import type { PortRoute, PortRoutes, Target } from '../../../actors/node/ports/proxy.ts';
import type { ActorRecord, RecordOf } from '../../../actors/runtime/index.ts';
import {
  ALLOCATION_PLURALS,
  type AllocationPlural,
  allocationKey,
  allocationSpecOf,
} from '../../../actors/service/allocation-records.ts';
import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { EndpointSlice } from '../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import type { Committed, Invariants } from './invariants.ts';
import type { CheckedNode } from './nodes.ts';
import { LAB, SERVICES } from './shapes.ts';

const CLAIMS: readonly string[] = Object.values(ALLOCATION_PLURALS);

/** A node's Service routing rules and DNS server. */
export interface ServiceRouting {
  readonly routes: PortRoutes;
  /** Sends a query to the node's DNS server. */
  resolve(query: Uint8Array): Promise<Uint8Array>;
}

/**
 * Finds EndpointSlices that differ from the ready pods, or a node whose routes or DNS answers differ from the slices.
 */
export async function findServiceRoutingProblem(
  newest: ReadonlyMap<string, Committed>,
  nodes: readonly CheckedNode[],
): Promise<string | undefined> {
  const table = tableOf(newest);
  const ready = readyIn(newest);
  for (const name of Object.values(SERVICES)) {
    const key = `default/${name}`;
    if (!table.service(key)) continue;
    const listed = addressesIn(table.slicesOf(key)).join();
    if (listed !== ready.join()) return `the slices of ${key} name ${listed}, ready are ${ready.join()}`;
  }
  for (const node of nodes) {
    const routing = node.serviceRouting();
    if (!routing) continue;
    const [actual, expected] = [routing.routes, routesFor(table, node.name)].map((routes) =>
      JSON.stringify([...routes]),
    );
    if (actual !== expected) return `${node.machine} leads packets by ${actual} instead of ${expected}`;
    const hasHeadlessService = table.service(`default/${SERVICES.names}`) !== undefined;
    const resolved = hasHeadlessService ? (await resolvedBy(routing)).join() : ready.join();
    if (resolved !== ready.join())
      return `${node.machine} resolves to ${resolved}, ready are ${ready.join()}`;
  }
  return undefined;
}

/**
 * Finds a node that routes new connections to a pod that is being stopped, although other endpoints remain. Node-local
 * traffic still goes to the node's last pod, which must wait for it to drain for as long as it is allowed to.
 */
export function findRouteToStoppingPod(
  stopping: { readonly uid: string; readonly graceSeconds: number },
  newest: ReadonlyMap<string, Committed>,
  nodes: readonly CheckedNode[],
): string | undefined {
  const pods = [...newest].flatMap(([key, { record }]) =>
    record && key.startsWith('pods.') ? [record.object as Pod] : [],
  );
  const terminating = pods.find(({ metadata }) => metadata.uid === stopping.uid);
  const { deletionTimestamp, deletionGracePeriodSeconds: seconds = 0 } = terminating?.metadata ?? {};
  if (deletionTimestamp === undefined) return undefined;
  const staying = pods.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  const deletedAt = Date.parse(deletionTimestamp) - seconds * 1_000;
  const among = (some: readonly Pod[]) => {
    const addresses = new Set(some.map(({ status }) => status?.podIP));
    return (targets: readonly Target[]) => targets.some(({ ip }) => addresses.has(ip));
  };
  const isRouted = among([terminating!]);
  const hasOther = among(staying);
  const hadOther = among(staying.filter((pod) => wasReady(pod, deletedAt)));
  const waitSeconds = Math.min(AGENT_LIMITS.drainMs / 1_000, seconds / 2);
  const isEarly = stopping.graceSeconds > Math.ceil(seconds - waitSeconds);
  const isWrong = ({ targets, local }: PortRoute) =>
    [targets, local].some((some) => isRouted(some) && hasOther(some)) ||
    (isEarly && isRouted(local) && hadOther(targets));
  const wrong = nodes.find((node) => [...(node.serviceRouting()?.routes.values() ?? [])].some(isWrong));
  return wrong && `${wrong.machine} leads packets to ${terminating!.status?.podIP}`;
}

/** Whether the pod has been Ready since before `at`. The condition's time has a resolution of one second. */
function wasReady({ status }: Pod, at: number): boolean {
  const ready = status?.conditions?.find(({ type }) => type === 'Ready');
  return ready?.status === 'True' && Date.parse(ready.lastTransitionTime ?? '') < at;
}

/** Checks that a stored Service shares no IP or node port with another Service, and uses none twice. */
export function checkUniqueAllocations(
  key: string,
  record: ActorRecord,
  invariants: Pick<Invariants, 'newest' | 'check'>,
): void {
  const own = allocationKeysOf(record);
  const all = [...invariants.newest].flatMap(([other, { record: otherRecord }]) =>
    otherRecord && other !== key && other.startsWith('services.') ? allocationKeysOf(otherRecord) : [],
  );
  const shared = own.find((one, i) => own.indexOf(one) < i || all.includes(one));
  invariants.check(!shared, 'no two Services have the same IP or node port', `${key} alone`, shared);
}

/** Finds an allocation that its Service does not use, or an IP or node port that is used without an allocation. */
export function findAllocationProblem(newest: ReadonlyMap<string, Committed>): string | undefined {
  const owners = new Map<string, string>();
  for (const [key, { record }] of newest) {
    if (record && key.startsWith('services.'))
      for (const one of allocationKeysOf(record)) owners.set(one, key);
  }
  for (const [key, { record }] of newest) {
    if (!record || !CLAIMS.includes(idOfKey(key).plural)) continue;
    const { namespace, service: name } = allocationSpecOf(record as RecordOf<AllocationPlural>);
    const holder = keyOf({ plural: 'services', namespace, name });
    if (owners.get(key) !== holder) return `${key} is claimed for ${holder}, which does not have it`;
    owners.delete(key);
  }
  for (const [claim, owner] of owners) return `${owner} has ${claim} without a claim`;
  return undefined;
}

/** The keys of the allocations that a Service needs: its cluster IP, load balancer IPs and node ports. */
function allocationKeysOf({ object }: ActorRecord): string[] {
  const { spec = {}, status } = object as Service;
  if (spec.type === 'ExternalName') return [];
  const address = spec.clusterIP && spec.clusterIP !== 'None' ? [spec.clusterIP] : [];
  const balancerIPs = (status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip!);
  // Ports with the same number and different protocols share one node port.
  const nodePorts = new Map(spec.ports?.map(({ port, nodePort }) => [`${port} ${nodePort}`, nodePort]));
  const ports = [...nodePorts.values(), spec.healthCheckNodePort];
  return [
    ...address.map((one) => allocationKey('address', one)),
    ...balancerIPs.map((one) => allocationKey('balancer', one)),
    ...ports.filter(Boolean).map((one) => allocationKey('port', String(one))),
  ];
}

function tableOf(newest: ReadonlyMap<string, Committed>): ServiceTable {
  const table = new ServiceTable();
  for (const [key, { record }] of newest) {
    const [plural] = key.split('.');
    if (record && (plural === 'services' || plural === 'endpointslices')) table.set(plural, record.object);
  }
  return table;
}

function routesFor(table: ServiceTable, node: string): PortRoutes {
  const routes = new RouteTable();
  for (const key of table.keys()) {
    const service = table.service(key);
    if (service) routes.set(key, compileServiceRoutes(service, table.slicesOf(key), node));
  }
  return routes.routes();
}

function readyIn(newest: ReadonlyMap<string, Committed>): string[] {
  const ready = [...newest].flatMap(([key, { record }]) => {
    if (!record || !key.startsWith('pods.')) return [];
    const { metadata, status } = record.object as Pod;
    const isReady = status?.conditions?.some((one) => one.type === 'Ready' && one.status === 'True');
    const isSelected = metadata.labels?.app === LAB && !metadata.deletionTimestamp;
    return isReady && isSelected && status?.podIP ? [status.podIP] : [];
  });
  return ready.sort();
}

function addressesIn(slices: readonly EndpointSlice[]): string[] {
  const ready = slices.flatMap(({ endpoints }) => endpoints.filter(({ conditions }) => conditions?.ready));
  return ready.flatMap(({ addresses }) => addresses).sort();
}

async function resolvedBy({ resolve }: ServiceRouting): Promise<string[]> {
  const name = `${SERVICES.names}.default.svc.cluster.local`;
  const answer = await resolve(encode({ type: 'query', id: 1, questions: [{ type: 'A', name }] }));
  const { answers = [] } = decode(Buffer.from(answer));
  return answers.flatMap((one) => (one.type === 'A' ? [one.data] : [])).sort();
}
