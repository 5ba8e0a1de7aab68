// Lists the IPs and ports that a Service holds, from its spec and its load balancer assignment. Pure.
import { hasAddress, hasHealthPort, hasNodePorts } from '../../schemas/service/defaults.ts';
import type { ServiceSpec } from '../../schemas/service/spec.ts';
import type { ActorRecord } from '../kernel/store/record.ts';
import type { ClaimKind } from './claim-key.ts';
import type { Balanced } from './load-balancer/balanced.ts';

export interface Held {
  readonly kind: ClaimKind;
  readonly value: string;
}

export function heldBy(spec: ServiceSpec | undefined, balanced?: Balanced): Held[] {
  if (!spec) return [];
  const held: Held[] = [];
  if (hasAddress(spec) && spec.clusterIP) held.push({ kind: 'address', value: spec.clusterIP });
  // Services of other types can specify node ports too, but those are never allocated.
  const ports = new Set(hasNodePorts(spec) ? spec.ports?.map(({ nodePort }) => nodePort) : []);
  if (hasHealthPort(spec)) ports.add(spec.healthCheckNodePort);
  for (const port of ports) if (port) held.push({ kind: 'port', value: String(port) });
  if (balanced?.address !== undefined) held.push({ kind: 'balancer', value: balanced.address });
  return held;
}

/** Returns the allocations of a stored Service, or none if it does not exist. */
export function heldIn(record: ActorRecord | undefined): Held[] {
  const balanced = record?.actor.context.balanced as Balanced | undefined;
  return heldBy(record?.object.spec as ServiceSpec | undefined, balanced);
}

export function isIn(all: readonly Held[], { kind, value }: Held): boolean {
  return all.some((one) => one.kind === kind && one.value === value);
}
