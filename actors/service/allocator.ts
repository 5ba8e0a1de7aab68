// Allocates a Service's cluster IP, node ports and health check node port before the Service is stored. A requested
// value is allocated or the write is rejected. An unset value is picked from the pool.
import { TroupeError } from '../../schemas/errors.ts';
import { Findings } from '../../schemas/findings.ts';
import { sameJson } from '../../schemas/json.ts';
import {
  allocatesNodePorts,
  HEADLESS,
  hasAddress,
  hasHealthPort,
  hasNodePorts,
} from '../../schemas/service/defaults.ts';
import { type Service, serviceKind } from '../../schemas/service/kind.ts';
import type { ServicePort, ServiceSpec } from '../../schemas/service/spec.ts';
import { invalid } from '../../schemas/validate.ts';
import type { AdmissionHost, AdmissionRequest } from '../resources/index.ts';
import {
  type AllocationHolder,
  type AllocationKind,
  allocationKey,
  allocationSpecOf,
  deleteAllocation,
  isAvailable,
  isSameService,
  tryAllocate,
  type WrittenAllocation,
} from './allocation-records.ts';
import { allocationsOf } from './allocations.ts';
import { allocationOrder, type Pool } from './ranges.ts';

export interface ServicePools {
  readonly addresses: Pool;
  readonly nodePorts: Pool;
}

/** Delays between retries of a value that another Service holds, since it may be about to release it. */
const RETRY_MS = [20, 50, 100, 200] as const;
const PORT_TAKEN = 'provided port is already allocated';

type AllocationRequest = Pick<AdmissionRequest<Service>, 'id' | 'object' | 'oldObject' | 'dryRun'> &
  Pick<AdmissionHost, 'bucket' | 'view' | 'world'>;

/**
 * Returns the `reserve` hook of Services. It throws INVALID if a requested value is taken, and INTERNAL if the range is
 * exhausted. Each allocation names its Service, so it is freed later if the Service is never committed.
 */
export function serviceAllocator(pools: ServicePools) {
  return async (request: AdmissionRequest<Service>, { bucket, view, world }: AdmissionHost) => {
    const allocation = new ServiceAllocation({ ...request, bucket, view, world }, pools);
    const spec = request.object.spec ?? {};
    allocation.checkFamilies(spec);
    const allocated = await allocation.allocateAll(spec);
    const isNew = Object.entries(allocated).some(
      ([field, value]) => !sameJson(value, spec[field as keyof ServiceSpec]),
    );
    return isNew ? allocated : undefined;
  };
}

class ServiceAllocation {
  private readonly request: AllocationRequest;
  private readonly pools: ServicePools;
  private readonly holder: AllocationHolder;
  /** The allocations that the Service already holds, as `kind/value`. */
  private readonly existing: ReadonlySet<string>;
  /** Node ports used by this write, so that no port is assigned twice. */
  private readonly ports = new Set<string>();
  private readonly written: WrittenAllocation[] = [];

  constructor(request: AllocationRequest, pools: ServicePools) {
    const { id, oldObject: before, object: after } = request;
    this.request = request;
    this.pools = pools;
    this.holder = { namespace: id.namespace, service: id.name, uid: after.metadata.uid ?? '' };
    this.existing = new Set(allocationsOf(before?.spec).map(({ kind, value }) => `${kind}/${value}`));
  }

  /** A headless Service without a selector may specify any IP families. */
  checkFamilies({ clusterIP, selector = {}, ipFamilyPolicy, ipFamilies = [] }: ServiceSpec): void {
    if (clusterIP === HEADLESS && Object.keys(selector).length === 0) return;
    const findings = new Findings();
    if (ipFamilyPolicy === 'RequireDualStack') {
      const why = 'this cluster is not configured for dual-stack services';
      findings.invalid('spec.ipFamilyPolicy', ipFamilyPolicy, why);
    }
    ipFamilies.forEach((family, i) => {
      if (family !== 'IPv4') {
        findings.invalid(`spec.ipFamilies[${i}]`, family, 'not configured on this cluster');
      }
    });
    if (findings.causes.length > 0) throw invalid(serviceKind, this.request.id.name, findings.causes);
  }

  /** Allocates everything or nothing, so that a rejected write holds no IP or port. */
  async allocateAll(spec: ServiceSpec): Promise<Partial<ServiceSpec>> {
    const allocated: Partial<ServiceSpec> = {};
    try {
      if (hasAddress(spec)) Object.assign(allocated, await this.allocateClusterIP(spec));
      if (hasNodePorts(spec)) allocated.ports = await this.nodePorts(spec);
      if (hasHealthPort(spec))
        allocated.healthCheckNodePort = await this.allocateHealthPort(spec.healthCheckNodePort);
      return allocated;
    } catch (error) {
      await this.rollBack();
      throw error;
    }
  }

  /**
   * Releases only new allocations, since a concurrent write may need the older ones. The leak sweep frees any
   * leftovers.
   */
  private async rollBack(): Promise<void> {
    const created = this.written.filter(({ isNew }) => isNew);
    const { bucket } = this.request;
    await Promise.allSettled(
      created.map(({ kind, value, revision }) =>
        deleteAllocation(bucket, allocationKey(kind, value), revision),
      ),
    );
  }

  private async allocateClusterIP({
    clusterIP,
  }: ServiceSpec): Promise<Pick<ServiceSpec, 'clusterIP' | 'clusterIPs'>> {
    const pool = this.pools.addresses;
    if (!clusterIP) {
      const value = await this.allocateAny('address', pool, new Set());
      if (value === undefined) throw rangeFullError('a serviceIP');
      return { clusterIP: value, clusterIPs: [value] };
    }
    const refuse = (why: string) =>
      this.invalidField('spec.clusterIPs', [clusterIP], `failed to allocate IP ${clusterIP}: ${why}`);
    if (pool.indexOf(clusterIP) === undefined) {
      const range = `The range of valid IPs is ${pool.text}`;
      throw refuse(`the provided IP (${clusterIP}) is not in the valid range. ${range}`);
    }
    if (!(await this.allocateExact('address', clusterIP))) throw refuse('provided IP is already allocated');
    return { clusterIP, clusterIPs: [clusterIP] };
  }

  /**
   * Allocates requested ports first, so that none of them is picked for another port. As in Kubernetes, an allocation
   * covers the port number for all protocols, so another Service cannot use it with a different protocol.
   */
  private async nodePorts(spec: ServiceSpec): Promise<ServicePort[]> {
    const { ports = [] } = spec;
    for (const [i, { nodePort }] of ports.entries()) {
      if (nodePort) await this.allocatePort(nodePort, `spec.ports[${i}].nodePort`);
    }
    if (!allocatesNodePorts(spec)) return ports;
    const allocated = [...ports];
    for (const [i, port] of ports.entries()) {
      if (!port.nodePort)
        allocated[i] = { ...port, nodePort: sharedPort(port, allocated) ?? (await this.allocateAnyPort()) };
    }
    return allocated;
  }

  /** Runs after the node ports are allocated, since it must differ from all of them. */
  private async allocateHealthPort(requested: number | undefined): Promise<number> {
    if (!requested) return this.allocateAnyPort();
    const path = 'spec.healthCheckNodePort';
    if (this.ports.has(String(requested))) throw this.invalidField(path, requested, PORT_TAKEN);
    await this.allocatePort(requested, path);
    return requested;
  }

  private async allocatePort(port: number, path: string): Promise<void> {
    const pool = this.pools.nodePorts;
    if (pool.indexOf(String(port)) === undefined) {
      const range = `The range of valid ports is ${pool.text}`;
      throw this.invalidField(path, port, `provided port is not in the valid range. ${range}`);
    }
    if (!(await this.allocateExact('port', String(port)))) {
      throw this.invalidField(path, port, PORT_TAKEN);
    }
    this.ports.add(String(port));
  }

  private async allocateAnyPort(): Promise<number> {
    const value = await this.allocateAny('port', this.pools.nodePorts, this.ports);
    if (value === undefined) throw rangeFullError('a nodePort');
    this.ports.add(value);
    return Number(value);
  }

  private async allocateExact(kind: AllocationKind, value: string): Promise<boolean> {
    if (this.existing.has(`${kind}/${value}`)) return true;
    const { clock } = this.request.world;
    for (const waitMs of [...RETRY_MS, undefined]) {
      if (await this.tryValue(kind, value)) return true;
      if (waitMs !== undefined) await clock.sleep(waitMs);
    }
    return false;
  }

  /**
   * Allocates the first free value. Skips values that the view shows as taken; the store rejects those that it does not
   * show yet.
   */
  private async allocateAny(
    kind: AllocationKind,
    pool: Pool,
    inUse: ReadonlySet<string>,
  ): Promise<string | undefined> {
    const { view } = this.request;
    const { namespace, service } = this.holder;
    for (const value of allocationOrder(`${namespace}/${service}`, pool)) {
      if (inUse.has(value)) continue;
      const seen = view.get(allocationKey(kind, value));
      if (seen && !isSameService(allocationSpecOf(seen.record), this.holder)) continue;
      if (await this.tryValue(kind, value)) return value;
    }
    return undefined;
  }

  private async tryValue(kind: AllocationKind, value: string): Promise<boolean> {
    if (this.request.dryRun) return isAvailable(this.request.bucket, kind, value, this.holder);
    const allocation = await tryAllocate(this.request.bucket, kind, value, this.holder);
    if (allocation) this.written.push(allocation);
    return allocation !== undefined;
  }

  private invalidField(path: string, value: unknown, why: string): TroupeError {
    const findings = new Findings();
    findings.invalid(path, value, why);
    return invalid(serviceKind, this.request.id.name, findings.causes);
  }
}

/**
 * Returns the node port of the port with the same number and another protocol, unless a third port already uses it with
 * this protocol. DNS and SIP clients expect both protocols on one number.
 */
function sharedPort({ port, protocol }: ServicePort, all: readonly ServicePort[]): number | undefined {
  const isTaken = (nodePort: number) =>
    all.some((one) => one.protocol === protocol && one.nodePort === nodePort);
  return all.find((one) => one.port === port && one.nodePort && !isTaken(one.nodePort))?.nodePort;
}

function rangeFullError(what: string): TroupeError {
  return new TroupeError('INTERNAL', `failed to allocate ${what}: range is full`);
}
