// Allocates a Service's cluster IP, node ports and health check node port before the Service is stored. A requested
// value is allocated or the write is rejected. An unset value is picked from the pool.
import { TroupeError } from '../../schemas/errors.ts';
import { Findings } from '../../schemas/findings.ts';
import { sameJson } from '../../schemas/same-json.ts';
import {
  HEADLESS,
  hasAddress,
  hasHealthPort,
  hasNodePorts,
  isGivenNodePorts,
} from '../../schemas/service/defaults.ts';
import { type Service, serviceKind } from '../../schemas/service/kind.ts';
import type { ServicePort, ServiceSpec } from '../../schemas/service/spec.ts';
import { invalid } from '../../schemas/validate.ts';
import type { Claim, Claiming } from '../kernel/registry/admission.ts';
import {
  type ClaimKind,
  claimIn,
  claimKey,
  free,
  type Holder,
  isAvailable,
  isSameService,
  type Taken,
  take,
} from './claim-key.ts';
import { heldBy } from './held.ts';
import { offersFor, type Pool } from './ranges.ts';

export interface ServicePools {
  readonly addresses: Pool;
  readonly nodePorts: Pool;
}

/** Delays between retries of a value that another Service holds, since it may be about to release it. */
const RETRY_MS = [20, 50, 100, 200] as const;
const PORT_TAKEN = 'provided port is already allocated';

export function claimsOf(pools: ServicePools): Claim {
  return async (claiming) => {
    const taking = new Taking(claiming, pools);
    const spec = ((claiming.after as Service).spec ?? {}) as ServiceSpec;
    taking.checkFamilies(spec);
    const given = await taking.all(spec);
    const isNew = Object.entries(given).some(
      ([field, value]) => !sameJson(value, spec[field as keyof ServiceSpec]),
    );
    return isNew ? given : undefined;
  };
}

class Taking {
  private readonly claiming: Claiming;
  private readonly pools: ServicePools;
  private readonly holder: Holder;
  /** The allocations that the Service already holds, as `kind/value`. */
  private readonly kept: ReadonlySet<string>;
  /** Node ports used by this write, so that no port is assigned twice. */
  private readonly ports = new Set<string>();
  private readonly taken: Taken[] = [];

  constructor(claiming: Claiming, pools: ServicePools) {
    const { id, before, after } = claiming;
    this.claiming = claiming;
    this.pools = pools;
    this.holder = { namespace: id.namespace, service: id.name, uid: after.metadata.uid ?? '' };
    this.kept = new Set(
      heldBy((before as Service | undefined)?.spec).map(({ kind, value }) => `${kind}/${value}`),
    );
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
    if (findings.causes.length > 0) throw invalid(serviceKind, this.claiming.id.name, findings.causes);
  }

  /** Allocates everything or nothing, so that a rejected write holds no IP or port. */
  async all(spec: ServiceSpec): Promise<Partial<ServiceSpec>> {
    const given: Partial<ServiceSpec> = {};
    try {
      if (hasAddress(spec)) Object.assign(given, await this.address(spec));
      if (hasNodePorts(spec)) given.ports = await this.nodePorts(spec);
      if (hasHealthPort(spec)) given.healthCheckNodePort = await this.healthPort(spec.healthCheckNodePort);
      return given;
    } catch (error) {
      await this.giveBack();
      throw error;
    }
  }

  /**
   * Releases only new allocations, since a concurrent write may need the older ones. The leak sweep frees any
   * leftovers.
   */
  private async giveBack(): Promise<void> {
    const fresh = this.taken.filter(({ isNew }) => isNew);
    const { bucket } = this.claiming;
    await Promise.allSettled(
      fresh.map(({ kind, value, revision }) => free(bucket, claimKey(kind, value), revision)),
    );
  }

  private async address({ clusterIP }: ServiceSpec): Promise<Pick<ServiceSpec, 'clusterIP' | 'clusterIPs'>> {
    const pool = this.pools.addresses;
    if (!clusterIP) {
      const value = await this.any('address', pool, new Set());
      if (value === undefined) throw full('a serviceIP');
      return { clusterIP: value, clusterIPs: [value] };
    }
    const refuse = (why: string) =>
      this.refuse('spec.clusterIPs', [clusterIP], `failed to allocate IP ${clusterIP}: ${why}`);
    if (pool.indexOf(clusterIP) === undefined) {
      const range = `The range of valid IPs is ${pool.text}`;
      throw refuse(`the provided IP (${clusterIP}) is not in the valid range. ${range}`);
    }
    if (!(await this.this('address', clusterIP))) throw refuse('provided IP is already allocated');
    return { clusterIP, clusterIPs: [clusterIP] };
  }

  /**
   * Allocates requested ports first, so that none of them is picked for another port. As in Kubernetes, an allocation
   * covers the port number for all protocols, so another Service cannot use it with a different protocol.
   */
  private async nodePorts(spec: ServiceSpec): Promise<ServicePort[]> {
    const { ports = [] } = spec;
    for (const [i, { nodePort }] of ports.entries()) {
      if (nodePort) await this.port(nodePort, `spec.ports[${i}].nodePort`);
    }
    if (!isGivenNodePorts(spec)) return ports;
    const given = [...ports];
    for (const [i, port] of ports.entries()) {
      if (!port.nodePort) given[i] = { ...port, nodePort: sharedPort(port, given) ?? (await this.anyPort()) };
    }
    return given;
  }

  /** Runs after the node ports are allocated, since it must differ from all of them. */
  private async healthPort(asked: number | undefined): Promise<number> {
    if (!asked) return this.anyPort();
    const path = 'spec.healthCheckNodePort';
    if (this.ports.has(String(asked))) throw this.refuse(path, asked, PORT_TAKEN);
    await this.port(asked, path);
    return asked;
  }

  private async port(port: number, path: string): Promise<void> {
    const pool = this.pools.nodePorts;
    if (pool.indexOf(String(port)) === undefined) {
      const range = `The range of valid ports is ${pool.text}`;
      throw this.refuse(path, port, `provided port is not in the valid range. ${range}`);
    }
    if (!(await this.this('port', String(port)))) {
      throw this.refuse(path, port, PORT_TAKEN);
    }
    this.ports.add(String(port));
  }

  private async anyPort(): Promise<number> {
    const value = await this.any('port', this.pools.nodePorts, this.ports);
    if (value === undefined) throw full('a nodePort');
    this.ports.add(value);
    return Number(value);
  }

  private async this(kind: ClaimKind, value: string): Promise<boolean> {
    if (this.kept.has(`${kind}/${value}`)) return true;
    const { clock } = this.claiming.world;
    for (const waitMs of [...RETRY_MS, undefined]) {
      if (await this.take(kind, value)) return true;
      if (waitMs !== undefined) await clock.sleep(waitMs);
    }
    return false;
  }

  /**
   * Allocates the first free value. Skips values that the view shows as taken; the store rejects those that it does not
   * show yet.
   */
  private async any(kind: ClaimKind, pool: Pool, taken: ReadonlySet<string>): Promise<string | undefined> {
    const { view } = this.claiming;
    const { namespace, service } = this.holder;
    for (const value of offersFor(`${namespace}/${service}`, pool)) {
      if (taken.has(value)) continue;
      const seen = view.get(claimKey(kind, value));
      if (seen && !isSameService(claimIn(seen.record), this.holder)) continue;
      if (await this.take(kind, value)) return value;
    }
    return undefined;
  }

  private async take(kind: ClaimKind, value: string): Promise<boolean> {
    if (this.claiming.dryRun) return isAvailable(this.claiming.bucket, kind, value, this.holder);
    const taken = await take(this.claiming.bucket, kind, value, this.holder);
    if (taken) this.taken.push(taken);
    return taken !== undefined;
  }

  private refuse(path: string, value: unknown, why: string): TroupeError {
    const findings = new Findings();
    findings.invalid(path, value, why);
    return invalid(serviceKind, this.claiming.id.name, findings.causes);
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

function full(what: string): TroupeError {
  return new TroupeError('INTERNAL', `failed to allocate ${what}: range is full`);
}
