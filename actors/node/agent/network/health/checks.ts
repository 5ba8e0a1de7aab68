// Serves each Service's healthCheckNodePort in kube-proxy's format, so that external load balancers know whether this
// node has local endpoints. Responses are computed per request; only the set of open ports is reconciled.
import { hasHealthPort } from '../../../../../schemas/service/defaults.ts';
import { isStaying } from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import type { HealthAnswer, HealthDoor, HealthDoors } from '../../../ports/health-check.ts';
import { Delivery } from '../../api/delivery.ts';
import { type NodeScope, nodeReference } from '../../scope.ts';

type Surroundings = Pick<NodeScope, 'node' | 'services' | 'clock' | 'trace' | 'note' | 'limits'>;

export class HealthChecks {
  private readonly scope: Surroundings;
  private readonly doors: HealthDoors;
  private readonly delivery: Delivery;
  /** Service keys by port. */
  private readonly wanted = new Map<number, string>();
  private readonly ports = new Map<string, number>();
  private readonly open = new Map<number, HealthDoor>();
  private stopListening: () => void = () => {};
  private told = '';

  constructor(scope: Surroundings, doors: HealthDoors) {
    const { clock, limits } = scope;
    this.scope = scope;
    this.doors = doors;
    this.delivery = new Delivery({ clock, limits, send: () => this.follow() });
  }

  start(): void {
    const { services } = this.scope;
    this.stopListening = services.onChange((key) => this.look(key));
    for (const key of [...services.keys()]) this.look(key);
  }

  async stop(): Promise<void> {
    this.stopListening();
    this.delivery.stop();
    this.wanted.clear();
    await Promise.all([...this.open.values()].map((door) => door.close()));
    this.open.clear();
  }

  private look(key: string): void {
    const port = portOf(this.scope.services.service(key));
    const before = this.ports.get(key);
    if (port === before) return;
    if (before !== undefined && this.wanted.get(before) === key) this.wanted.delete(before);
    if (port === undefined) this.ports.delete(key);
    else {
      this.ports.set(key, port);
      this.wanted.set(port, key);
    }
    this.delivery.changed(0);
  }

  private async follow(): Promise<void> {
    for (const [port, door] of this.open) {
      if (this.wanted.has(port)) continue;
      this.open.delete(port);
      await door.close();
    }
    const failures: string[] = [];
    for (const port of [...this.wanted.keys()]) {
      if (this.open.has(port)) continue;
      try {
        this.open.set(port, await this.doors.open(port, () => this.answer(this.wanted.get(port))));
      } catch (error) {
        failures.push((error as Error).message);
      }
    }
    this.tell(failures.join('; '));
    if (failures.length > 0) throw new Error(this.told);
  }

  private answer(key = ''): HealthAnswer {
    const { services, node } = this.scope;
    const [namespace = '', name = ''] = key.split('/');
    const here = services
      .slices(key)
      .flatMap(({ endpoints }) => endpoints)
      .filter((endpoint) => endpoint.nodeName === node && isStaying(endpoint));
    const localEndpoints = new Set(here.map(({ addresses }) => addresses[0])).size;
    return {
      status: localEndpoints > 0 ? 200 : 503,
      headers: {
        'content-type': 'application/json',
        'x-content-type-options': 'nosniff',
        'x-load-balancing-endpoint-weight': String(localEndpoints),
      },
      body: JSON.stringify({ service: { namespace, name }, localEndpoints, serviceProxyHealthy: true }),
    };
  }

  private tell(failure: string): void {
    const { node, note, trace } = this.scope;
    if (this.told === failure) return;
    this.told = failure;
    if (failure === '') return;
    const message = `Cannot serve load balancer health checks: ${failure}`;
    note(nodeReference(node), { type: 'Warning', reason: 'HealthPortFailed', message });
    trace.log('warn', message, { node });
  }
}

function portOf(service: Service | undefined): number | undefined {
  const spec = service?.spec;
  return spec && hasHealthPort(spec) ? spec.healthCheckNodePort || undefined : undefined;
}
