import { existsSync } from 'node:fs';
import type { DemoCluster, DemoOptions } from '../../../cli/demo/context.ts';
import { containerProblem } from '../../../cli/demo/demo.ts';
import { simulatedCluster, simulatedDemo } from '../../../cli/demo/simulated.ts';
import { runDemoSteps } from '../../../cli/demo/steps.ts';
import { Progress } from '../../../cli/up/progress.ts';
import type { ComputerProbe } from '../../../daemon/checks/check.ts';
import { realProbe } from '../../../daemon/checks/probe.ts';
import { startCluster } from '../../../library/cluster.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { expectDemoSteps } from '../../support/demo.ts';

function machine(capabilities: string, absent?: string): ComputerProbe {
  const files: Record<string, string> = {
    '/proc/self/status': `CapEff:\t${capabilities}\n`,
    '/proc/self/mountinfo': '2 1 0:2 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n',
  };
  return {
    ...realProbe(),
    read: async (path) => files[path],
    program: async (name) => (name === absent ? undefined : `/usr/bin/${name}`),
    mode: async () => 0o755,
    run: async (name) => ({ exitCode: 0, stdout: name === 'nft' ? '{"nftables":[]}' : '', stderr: '' }),
    disk: async () => ({}),
    isPortTaken: async () => false,
  };
}

test.each([
  ['they need Linux', 'darwin', 0, machine('0')],
  ['they need root', 'linux', 1000, machine('0')],
  ['root: without CAP_NET_ADMIN, CAP_SYS_ADMIN', 'linux', 0, machine('a80425fb')],
  ['runtime: containerd: not found on this machine', 'linux', 0, machine('ffffffff', 'containerd')],
  ['nats-server: nats-server not found', 'linux', 0, machine('ffffffff', 'nats-server')],
  [undefined, 'linux', 0, machine('ffffffff', 'dig')],
])('reports why containers cannot run: %s', async (expected, platform, uid, probe) => {
  expect(await containerProblem({ probe, uid, clock: systemClock() }, platform)).toBe(expected);
});

function optionsOf(lines: string[], more: Partial<DemoOptions>): DemoOptions {
  const clock = systemClock();
  const progress = new Progress({ write: () => true, drained: async () => {}, isTty: false }, clock);
  const { signal } = new AbortController();
  return {
    keep: false,
    command: 'troupe',
    clock,
    progress,
    print: (line) => lines.push(line),
    signal,
    ...more,
  };
}

test('the simulated demo also loses a node, and with --keep serves until it is interrupted [long]', async () => {
  const lines: string[] = [];
  const interrupt = new AbortController();
  let finished: Promise<void> | undefined;
  await new Promise((resolve, reject) => {
    const print = (line: string) => (line.includes('Ctrl-C') ? resolve(line) : lines.push(line));
    finished = simulatedDemo(optionsOf(lines, { keep: true, print, signal: interrupt.signal })).catch(reject);
  });
  const output = lines.join('\n');
  const kubeconfig = /KUBECONFIG=(\S+)/.exec(output)![1]!;
  const wasThere = existsSync(kubeconfig);
  interrupt.abort();
  await finished;
  expect([wasThere, existsSync(kubeconfig)]).toEqual([true, false]);
  expectDemoSteps(output, 'simulated');
  expect(output).toMatch(/http:\S+#\/conversation\?object=deployments.default.web&token=/);
}, 60_000);

test.each<[string, (working: DemoCluster) => Partial<DemoCluster>]>([
  [
    'answers "other" instead of',
    ({ writeFile }) => ({ writeFile: (pod, path) => writeFile(pod, path, 'other') }),
  ],
  ['has not answered', () => ({ request: async () => 'another pod' })],
  [
    'was restarted',
    ({ client }) => ({
      async killHost() {
        const { items } = await client.list('pods', { labelSelector: 'app=web' });
        return (await client.delete('pods', items[0]!.metadata.name)).kind;
      },
    }),
  ],
])(
  'a step that does not hold fails the demo: %s [long]',
  async (problem, broken) => {
    await using cluster = await startCluster({ nodes: 3, defaultStorageClass: true, time: 'virtual' });
    const working = simulatedCluster(cluster);
    const demo = { ...optionsOf([], { clock: cluster.clock }), ...working, ...broken(working) };
    await expect(runDemoSteps(demo)).rejects.toThrow(problem);
  },
  60_000,
);
