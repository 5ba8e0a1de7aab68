// A test fixture for kernel specs: the memory network and a manual clock.
import { type RunningHost, type StartHostOptions, startHost } from '../../actors/host.ts';
import { clientOf } from '../../client/index.ts';
import {
  ManualClock,
  type MemoryNetwork,
  memoryNetwork,
  seededRandom,
} from '../../messaging/memory/index.ts';
import type { Trace, World } from '../../messaging/ports.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { FakeAgent, type FakeAgentOptions } from './fake-agent.ts';

export interface LogLine {
  readonly level: string;
  readonly message: string;
  readonly fields?: Record<string, unknown>;
}

export class KernelWorld {
  readonly cluster = 'spec';
  readonly clock = new ManualClock();
  readonly random = seededRandom(1);
  readonly network: MemoryNetwork;
  /** The log lines of all processes. */
  readonly lines: LogLine[] = [];
  readonly trace: Trace = {
    log: (level, message, fields) => void this.lines.push({ level, message, fields }),
    with: () => this.trace,
  };

  constructor(maxPayloadBytes?: number) {
    this.network = memoryNetwork({ clock: this.clock, random: this.random.fork('network'), maxPayloadBytes });
  }

  /** Returns the ports for the process `name`. */
  of(name: string): World {
    const { clock, random, network, trace } = this;
    return { clock, random: random.fork(name), bus: network.bus(name), store: network.store(name), trace };
  }

  host(name: string, options: Partial<StartHostOptions> = {}): Promise<RunningHost> {
    return this.clock.until(startHost({ world: this.of(name), cluster: this.cluster, name, ...options }));
  }

  client(name = 'client', onWarning?: (warning: string) => void) {
    const { clock, cluster } = this;
    const random = this.random.fork(name);
    return clientOf({ bus: this.network.bus(name), clock, random, cluster, onWarning });
  }

  async agent(
    node: string,
    autoReportsRunning = true,
    more: Partial<FakeAgentOptions> = {},
  ): Promise<FakeAgent> {
    const { clock, cluster } = this;
    const agent = new FakeAgent({
      bus: this.network.bus(node),
      clock,
      cluster,
      node,
      autoReportsRunning,
      ...more,
    });
    await this.clock.until(agent.register());
    await this.clock.advance(10);
    return agent;
  }

  /** Collects the facts published from now on, as subject suffixes such as `pods.default.web.ready`. */
  facts(): string[] {
    const published: string[] = [];
    const root = `troupe.${this.cluster}.fact.`;
    this.network
      .bus('listener')
      .subscribe(`${root}>`, ({ subject }) => published.push(subject.slice(root.length)));
    return published;
  }
}

export function podNamed(name: string, more: object = {}): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { containers: [{ name: 'main', image: 'nginx' }], ...more },
  };
}
