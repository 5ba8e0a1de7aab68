// Has the kernel forget flows of UDP that it leads where they should not go any more, or not at all: with its next
// packet each is led anew. Which ones they are is said in flows.ts.
import type { PortRoutes } from '../../../ports/proxy.ts';
import { addressesFrom } from '../ipvs/device.ts';
import type { Run } from '../real-routes.ts';
import { mayLeaveFlows, type Places, placesOf, staleFlows } from './flows.ts';

const NO_CONNTRACK =
  'conntrack is not installed: UDP flows to a deleted pod are rerouted only after they go idle';

export class Flows {
  private readonly run: Run;
  private readonly podNetwork: string | undefined;
  private led: Places | undefined;

  constructor(run: Run, podNetwork?: string) {
    this.podNetwork = podNetwork;
    this.run = run;
  }

  /** Where an earlier agent led packets over UDP, as in {@link Places}. It is of no interest once this one has. */
  found(places: Iterable<string>): void {
    this.led ??= new Map([...places].map((place) => [place, undefined]));
  }

  /** From now on packets are led this way. Resolves to what could not be done: they are led all the same. */
  async follow(routes: PortRoutes): Promise<string[]> {
    const { led: before = new Map(), run, podNetwork } = this;
    const now = placesOf(routes);
    this.led = now;
    if (!mayLeaveFlows(before, now)) return [];
    const { exitCode, stdout } = await run('conntrack', ['-L', '-p', 'udp']);
    if (exitCode === 127) return [NO_CONNTRACK];
    const { node } = addressesFrom((await run('ip', ['-j', '-4', 'address', 'show'])).stdout, '');
    for (const { to, port, answerer } of staleFlows(stdout, { before, now, node, podNetwork })) {
      const which = ['--orig-dst', to, '--orig-port-dst', String(port), '--reply-src', answerer];
      // That there is none left is no failure.
      await run('conntrack', ['-D', '-p', 'udp', ...which]);
    }
    return [];
  }
}
