// Runs an agent and a fake host in a child process, so that a spec can kill it. Commands and reports travel over the
// parent's IPC channel.
import { join } from 'node:path';
import { startAgent } from '../../actors/node/agent/agent.ts';
import { openFiles } from '../../drivers/files/real.ts';
import { realProber } from '../../drivers/probes/real.ts';
import { podCgroups } from '../../drivers/runtime/cgroups/pod-cgroups.ts';
import { connectCri } from '../../drivers/runtime/cri/cri.ts';
import { openStorage } from '../../drivers/storage/real.ts';
import { openVolumes } from '../../drivers/volumes/real.ts';
import { memoryNetwork } from '../../messaging/memory/network.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { systemRandom } from '../../messaging/system/random.ts';
import { silentTrace } from '../../messaging/system/trace.ts';
import { CLUSTER, FakeHost, NODE } from './fake-host.ts';

export interface ProcessOptions {
  readonly socket: string;
  readonly directory: string;
  readonly cgroupRoot: string;
}

export interface AgentCommand {
  readonly id: number;
  readonly verb: 'run' | 'stop' | 'logs';
  readonly body: object;
}

async function main({ socket, directory, cgroupRoot }: ProcessOptions): Promise<void> {
  const volumes = await openVolumes(join(directory, '..', 'volumes'));
  const clock = systemClock();
  const random = systemRandom();
  const network = memoryNetwork({ clock, random });
  const host = new FakeHost(network.bus('host'), clock);
  const sendToParent = (message: object) => process.send?.(message);
  host.acknowledge = (report) => {
    sendToParent({ report });
    return { accepted: true, unknown: false };
  };
  const agent = await startAgent({
    world: { clock, random, bus: network.bus('agent'), store: network.store('agent'), trace: silentTrace },
    cluster: CLUSTER,
    node: NODE,
    runtime: connectCri({ socket, clock }),
    files: await openFiles(directory),
    volumes,
    storage: await openStorage({
      directory: join(directory, '..', 'persistent'),
      registry: join(directory, '..', 'registry'),
      volumes,
      clock,
      trace: silentTrace,
    }),
    prober: realProber(clock),
    capacity: { cpuMillis: 4_000, memoryBytes: 8 * 1024 ** 3, pods: 110 },
    addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
    shards: 64,
    // Relists often, so that specs quickly see changes for which the runtime sends no event.
    limits: { relistMs: 1_000 },
    cgroupRoot,
    cgroups: podCgroups(),
    recordEvent: (_pod, { reason, message }) => sendToParent({ note: { reason, message } }),
  });
  process.on('message', async ({ id, verb, body }: AgentCommand) => {
    try {
      const answer = verb === 'logs' ? await host.logs(body) : await host.request(verb, body);
      sendToParent({ id, answer });
    } catch (error) {
      sendToParent({ id, error: String(error) });
    }
  });
  await agent.ready;
  sendToParent({ ready: true });
}

main(JSON.parse(process.argv[2]!) as ProcessOptions).catch((error: unknown) => {
  process.send?.({ failed: String(error) });
  process.exit(1);
});
