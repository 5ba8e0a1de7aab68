// `troupe lab run` without an existing lab: it creates one, runs the user's kinds in it, and always removes it.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { programPath } from '../../daemon/supervision/roles.ts';
import type { Report } from '../../lab/reports/report.ts';
import type { ScenarioSpec } from '../../lab/scenarios/spec.ts';
import { labLeftovers } from '../support/lab.ts';
import { troupe } from '../support/real-cluster.ts';

const EXAMPLES = resolve(import.meta.dirname, '../../examples/simulation');
const work = mkdtempSync('/tmp/tlab-');
const [name, directory] = [`temp${process.pid}`, join(work, 'lab')];
const labFlags = ['--name', name, '--directory', directory];
const leftovers = () => labLeftovers(name, directory, [join(directory, 'n1')]);

jest.setTimeout(180_000);
afterAll(async () => {
  await troupe(['lab', 'down', ...labFlags]);
  rmSync(work, { recursive: true });
});

function commandLine(manifest: string, spec: ScenarioSpec): string[] {
  const file = join(work, 'scenario.json');
  const header = { apiVersion: 'lab.troupe.dev/v1', kind: 'Scenario', metadata: { name: 'temporary' } };
  writeFileSync(file, JSON.stringify({ ...header, spec: { cluster: { nodes: 1, hosts: 1 }, ...spec } }));
  return [
    'lab',
    'run',
    '-f',
    resolve(EXAMPLES, manifest),
    '--scenario',
    file,
    '--image',
    'nginx',
    ...labFlags,
  ];
}

test("a user's kind and invariants pass, and the lab is removed", async () => {
  const steps = [{ type: 'send', object: 'payment/first', event: { type: 'confirm' } }] as const;
  const args = commandLine('payment.yaml', { duration: '2s', steps });
  const flags = ['--module', join(EXAMPLES, 'payment.ts'), '-o', 'json'];
  const result = await troupe([...args, ...flags]);
  expect(result).toMatchObject({ code: 0 });
  const { passingExample } = JSON.parse(result.stdout) as Report;
  expect(passingExample!.steps).toMatchObject([{ type: 'send', hitCounts: { 'Payment default/first': 1 } }]);
  expect(await leftovers()).toEqual([]);
});

test('an image that was not pushed is named while the run waits', async () => {
  const file = join(work, 'pod.json');
  const spec = { containers: [{ name: 'main', image: 'shop/storefront:2' }] };
  writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'shop' }, spec }));
  const runner = spawn(process.execPath, [programPath(), ...commandLine(file, { setupTimeout: '90s' })]);
  let progress = '';
  runner.stderr.setEncoding('utf8').on('data', (text: string) => {
    progress += text;
    if (progress.includes('cannot pull') && !runner.killed) runner.kill('SIGINT');
  });
  await once(runner.stderr, 'close');
  expect(progress).toContain('cannot pull shop/storefront:2. Pass its archive with --image');
  expect(await leftovers()).toEqual([]);
});

test('the lab is removed when the runner is killed during a fault', async () => {
  const spec = { duration: '1h', faults: [{ type: 'node-pause' }], invariants: [] } as const;
  const runner = spawn(process.execPath, [programPath(), ...commandLine('single.yaml', spec)]);
  let progress = '';
  runner.stderr.setEncoding('utf8').on('data', (text: string) => {
    progress += text;
    if (progress.includes('injecting faults')) runner.kill('SIGKILL');
  });
  // The lease server inherits standard error, which therefore closes when both have exited.
  await once(runner.stderr, 'close');
  expect(progress).toContain('injecting faults');
  expect(await leftovers()).toEqual([]);
});
