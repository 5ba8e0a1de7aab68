// A test fixture for users' machines: a host, a service that can crash, and a client, on a manual clock.
import type { AnyStateMachine } from 'xstate';
import { type KindHosts, startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import { type ActorDefinition, defineKind } from '../../index.ts';
import { KernelWorld } from './kernel-world.ts';
import { POD_KINDS } from './kind-sets.ts';

/** One shard keeps a restart cheap. */
const LIMITS = { shards: 1 };

export class MachineHost {
  readonly world = new KernelWorld().withKinds(POD_KINDS);
  readonly clock = this.world.clock;
  readonly api = this.world.client();
  service!: KindHosts;
  private definitions: ActorDefinition[] = [];
  private starts = 0;

  static async start(...definitions: ActorDefinition[]): Promise<MachineHost> {
    const host = new MachineHost();
    await host.world.host('h1', { limits: LIMITS });
    await host.serve(definitions);
    return host;
  }

  /** Hosts `machine` as the kind Thing, and creates its actor `a`. */
  static async of(machine: AnyStateMachine, options: object = {}, input: object = {}) {
    const Thing: any = defineKind({ kind: 'Thing', machine, ...options });
    const host = await MachineHost.start(Thing);
    const actor: any = host.api.actor(Thing, 'a');
    await host.run(actor.apply(input));
    return {
      host,
      actor,
      send: (event: object) => host.run<boolean>(actor.send(event)),
      status: async () => (await host.run<any>(actor.get())).status,
    };
  }

  /** Waits for `work`, and for the commits that follow from it. */
  async run<T>(work: Promise<T>): Promise<T> {
    const result = await this.clock.until(work);
    await this.clock.advance(50);
    return result;
  }

  async serve(definitions = this.definitions): Promise<void> {
    this.definitions = definitions;
    const name = `s${++this.starts}`;
    const options = {
      world: this.world.of(name),
      cluster: this.world.cluster,
      name,
      definitions,
      limits: LIMITS,
    };
    this.service = await this.run(startKindHosts(options));
  }

  /** Crashes the service, and waits until another one has taken over. */
  async crash(definitions?: ActorDefinition[]): Promise<void> {
    this.service.crash();
    await this.serve(definitions);
    while (this.service.hosts.some(({ shardCount }) => shardCount === 0)) await this.clock.advance(500);
    await this.clock.advance(50);
  }

  /** The reasons and messages of the warning Events. */
  async warnings(): Promise<string[]> {
    const { items } = await this.run<any>(this.api.list('events'));
    return items
      .filter(({ type }: any) => type === 'Warning')
      .map(({ reason, message }: any) => `${reason}: ${message}`);
  }
}
