// A test fixture for whole hosts, with all built-in kinds: the memory network and a manual clock.
import { type RunningHost, type StartHostOptions, startHost } from '../../actors/host.ts';
import { clientOf } from '../../client/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { FakeAgent, type FakeAgentOptions } from './fake-agent.ts';
import { MemoryWorld } from './memory-world.ts';

export class KernelWorld extends MemoryWorld {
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
}

export function podNamed(name: string, more: object = {}): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { containers: [{ name: 'main', image: 'nginx' }], ...more },
  };
}
