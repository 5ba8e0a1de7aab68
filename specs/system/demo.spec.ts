// `npm run demo` without its bootstrap step. It runs on a real containerd and nats-server.
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import path from 'node:path';
import { expectDemoSteps } from '../support/demo.ts';
import { kubectl } from '../support/kubectl.ts';
import { leftovers, troupe, until } from '../support/real-cluster.ts';
import { INSTALLATION } from '../support/tested-package.ts';

const demoDirectories = () => readdirSync('/tmp').filter((name) => name.startsWith('troupe-demo-'));

test('the demo shows each step, and leaves the machine unchanged', async () => {
  const before = demoDirectories();
  const { code, stdout, stderr } = await troupe(['demo']);
  expect({ code, output: code === 0 ? '' : stdout + stderr }).toEqual({ code: 0, output: '' });
  expectDemoSteps(stdout, 'real');
  if (INSTALLATION) {
    expect(stdout).toMatch(/containerd\W+v?2\./);
    expect(String(execFileSync('iptables', ['-S', 'FORWARD']))).toBe('-P FORWARD DROP\n');
  }
  expect(stdout).toMatch(/^the machine is unchanged: .*\n\nTry next:/m);
  const directory = /a cluster is up: .* in (\S+)$/m.exec(stdout)![1]!;
  expect(await leftovers(directory)).toEqual([]);
  expect(demoDirectories()).toEqual(before);
}, 180_000);

test('Ctrl-C during the demo cleans up everything [long]', async () => {
  const before = demoDirectories();
  let interrupt: (signal: NodeJS.Signals) => void = () => {};
  const exited = troupe(['demo'], (kill) => {
    interrupt = kill;
  });
  const name = await until('the demo has a directory', () =>
    demoDirectories().find((one) => !before.includes(one)),
  );
  const directory = path.join('/tmp', name);
  await until('the node has begun', () => (readdirSync(directory).includes('node.log') ? true : undefined));
  interrupt('SIGINT');
  const { code, stdout } = await exited;
  expect(code).not.toBe(0);
  expect(stdout).toContain('cleanup is complete\n');
  expect(await leftovers(directory)).toEqual([]);
}, 180_000);

test('--keep leaves the cluster running with a dashboard and a kubeconfig, and down removes it [long]', async () => {
  const { code, stdout } = await troupe(['demo', '--keep']);
  const directory = /down --directory (\S+) --volumes$/m.exec(stdout)?.[1] ?? '';
  try {
    expect(code).toBe(0);
    const got = await troupe([
      '--context-file',
      `${directory}/context.json`,
      'get',
      'pod',
      'nginx-pod',
      '-o',
      'name',
    ]);
    expect(got.stdout).toBe('pod/nginx-pod\n');
    const kubeconfig = /KUBECONFIG=(\S+)/.exec(stdout)![1]!;
    const hint = /kubectl (.*)/.exec(stdout)![1]!.split(' ');
    const flags = ['--kubeconfig', kubeconfig, '--cache-dir', ''];
    expect(String(execFileSync(kubectl, [...flags, ...hint]))).toBe('deployment.apps/web scaled\n');
    const [, origin, token] = /(http:\S+)#\/conversation\S+token=(\S+)/.exec(stdout)!;
    const headers = { authorization: `Bearer ${token}` };
    const actor = await fetch(`${origin}api/actor?key=services.default.web`, { headers });
    expect(await actor.json()).toMatchObject({ actor: { state: 'active' } });
  } finally {
    expect((await troupe(['down', '--yes', '--directory', directory, '--volumes'])).code).toBe(0);
  }
  expect(await leftovers(directory)).toEqual([]);
}, 180_000);
