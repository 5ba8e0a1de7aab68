import { readFileSync } from 'node:fs';
import { containerProblem, simulatedDemo } from '../../../cli/demo/simulated.ts';
import { Progress } from '../../../cli/up/progress.ts';
import type { ComputerProbe } from '../../../daemon/checks/check.ts';
import { realProbe } from '../../../daemon/checks/probe.ts';
import { packageFile, systemClock } from '../../../messaging/system/index.ts';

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
    run: async () => ({ exitCode: 0, stdout: '', stderr: '' }),
  };
}

test.each([
  ['they need Linux', 'darwin', 0, machine('0')],
  ['they need root', 'linux', 1000, machine('0')],
  ['root: without CAP_NET_ADMIN, CAP_SYS_ADMIN', 'linux', 0, machine('a80425fb')],
  ['containerd: containerd not found', 'linux', 0, machine('ffffffff', 'containerd')],
  [undefined, 'linux', 0, machine('ffffffff', 'dig')],
])('reports why containers cannot run: %s', async (expected, platform, uid, probe) => {
  expect(await containerProblem(probe, platform, uid)).toBe(expected);
});

test('the simulated demo prints facts, status and messages, and fetches no page', async () => {
  const lines: string[] = [];
  const clock = systemClock();
  await simulatedDemo({
    manifest: readFileSync(packageFile('examples/nginx-pod.yaml'), 'utf8'),
    clock,
    progress: new Progress({ write: () => true, drained: async () => {}, isTty: false }, clock),
    print: (line) => lines.push(line),
    signal: new AbortController().signal,
  });
  const output = lines.join('\n');
  expect(output).toContain('pod default/nginx-pod scheduled (node=n1');
  expect(output).toMatch(/^nginx-pod +1\/1 +Running /m);
  expect(output).toMatch(/pod nginx-pod → node n1 .*nginx/);
  expect(output).not.toMatch(/http:|nats sub/);
});
