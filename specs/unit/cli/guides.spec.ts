// Runs the `troupe` commands of each single-cluster guide in order, with its manifests, on a simulated node.
import { readdirSync, readFileSync } from 'node:fs';
import { startSimulatedNode } from '../../../library/simulated-node.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { Rig } from './rig.ts';

/** The example manifests, and those that the guide tells the reader to save. */
function filesOf(guide: string): Record<string, string> {
  const examples = readdirSync('examples').filter((name) => name.endsWith('.yaml'));
  return Object.fromEntries([
    ...examples.map((name) => [`$EXAMPLES/${name}`, readFileSync(`examples/${name}`, 'utf8')]),
    ...[...guide.matchAll(/as `(\S+)`:\n\n```yaml\n(.*?)```/gs)].map(([, name, text]) => [name, text]),
  ]);
}

function commandsOf(guide: string): string[] {
  return [...guide.matchAll(/```sh\n(.*?)```/gs)]
    .flatMap(([, block]) => block!.replaceAll('\\\n', '').match(/(?<=^troupe ).*/gm) ?? [])
    .map((line) => line.replace('$NODE', 'n2').replace(/(--\S+=)"(.*?)"/, "'$1$2'"));
}

/** Waits until the pod that a `logs` or `exec` command names has started, as the guides tell the reader to. */
async function waitForPod(rig: Rig, command: string): Promise<void> {
  const name = /^(?:logs|exec) (?:job\/)?(\S+)/.exec(command)?.[1];
  if (name === undefined) return;
  for await (const { object } of rig.client.watch('pods', { namespace: 'default' })) {
    if (object.metadata.name?.startsWith(name) && object.status?.phase === 'Running') return;
  }
}

test.each(['pods', 'workloads', 'services', 'pod-network', 'scheduling', 'volumes', 'nodes'])(
  'every troupe command in %s.md succeeds',
  async (name) => {
    const guide = readFileSync(`docs/guides/${name}.md`, 'utf8');
    const rig = await Rig.start();
    // The rig's own node runs no containers.
    await rig.client.delete('nodes', 'n1');
    const { clock, network } = rig;
    const world = {
      clock,
      random: seededRandom(1),
      trace: silentTrace,
      bus: network.bus('n2'),
      store: network.store('n2'),
    };
    const node = await startSimulatedNode({
      world,
      cluster: 'dev',
      node: 'n2',
      images: { busybox: { run: { exec: () => ({ exitCode: 0 }) } } },
      shards: rig.host.kernel.limits.shards,
    });
    try {
      for await (const { object } of rig.client.watch('nodes')) if (object.metadata.name === 'n2') break;
      const commands = commandsOf(guide);
      expect(commands.length).toBeGreaterThan(2);
      for (const command of commands) {
        await waitForPod(rig, command);
        const { code, err } = await rig.run(command.replace(/ +# .*/, ''), { files: filesOf(guide) });
        if (code !== 0) throw new Error(`troupe ${command} exited with ${code}: ${err}`);
      }
    } finally {
      await node.agent.stop({ leavePods: true });
      await rig.stop();
    }
  },
);
