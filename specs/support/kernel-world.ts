// A test fixture for whole hosts on the memory network and a manual clock.
import { type RunningHost, type StartHostOptions, startHost } from '../../actors/host.ts';
import { clientOf } from '../../client/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { FakeAgent, type FakeAgentOptions } from './fake-agent.ts';
import { ALL_KINDS } from './kind-sets.ts';
import { MemoryWorld } from './memory-world.ts';

const REQUESTED_PLURAL = /\.(?:api|mail)\.[^.]+\.([^.]+)\./;

export class KernelWorld extends MemoryWorld {
  protected builtInKinds: readonly string[] | undefined;

  constructor(maxPayloadBytes?: number) {
    super(maxPayloadBytes);
    const send = this.network.send.bind(this.network);
    this.network.send = (from, subject, ...rest) => {
      this.checkKindOf(subject);
      return send(from, subject, ...rest);
    };
  }

  /** Later hosts start only these built-in kinds, usually a set of kind-sets.ts, instead of all. */
  withKinds(plurals: readonly string[]): this {
    this.builtInKinds = plurals;
    return this;
  }

  /** A spec or a controller could take the host's error for the expected one, so this error is uncaught. */
  private checkKindOf(subject: string): void {
    const plural = this.builtInKinds && REQUESTED_PLURAL.exec(subject)?.[1];
    if (!plural || this.builtInKinds?.includes(plural) || !ALL_KINDS.includes(plural)) return;
    queueMicrotask(() => {
      throw new Error(`this world does not start ${plural}: add it to its set in specs/support/kind-sets.ts`);
    });
  }

  host(name: string, options: Partial<StartHostOptions> = {}): Promise<RunningHost> {
    const { cluster, builtInKinds } = this;
    return this.clock.until(startHost({ world: this.of(name), cluster, name, builtInKinds, ...options }));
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
