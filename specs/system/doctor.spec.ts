// `troupe doctor` on the real machine: its output, and its detection of leftovers from a killed run.
import { chmod } from 'node:fs/promises';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { startRealCluster, troupe } from '../support/real-cluster.ts';

interface Check {
  readonly name: string;
  readonly verdict: string;
  readonly found: string;
  readonly cure?: string;
}

async function doctor(directory: string): Promise<{ code: number; checks: Check[] }> {
  const { code, stdout } = await troupe(['doctor', '-o', 'json', '--directory', directory]);
  return { code, checks: (JSON.parse(stdout) as { checks: Check[] }).checks };
}

const checksNamed = (checks: readonly Check[], name: string) => checks.filter((check) => check.name === name);

test('finds nothing missing, and reports a running cluster, a world-readable context file and a dead supervisor', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  const { directory } = cluster;
  try {
    const healthy = await doctor(directory);
    expect(healthy.checks.filter(({ verdict }) => verdict === 'missing')).toEqual([]);
    expect(healthy.code).toBe(0);
    expect(checksNamed(healthy.checks, 'running').map(({ found }) => found)).toContain(
      `cluster "spec" in ${directory}`,
    );
    expect(checksNamed(healthy.checks, 'durability')[0]).toMatchObject({
      verdict: 'ok',
      found: expect.stringMatching(
        /^each write is stored on one server, synced immediately \(nats-server 2\./,
      ),
    });
    expect(checksNamed(healthy.checks, 'nats').map(({ found }) => found)).toEqual([
      expect.stringMatching(/^"\S+" runs nats-server 2\.\S+, synced immediately$/),
    ]);
    expect(checksNamed(healthy.checks, 'bucket').map(({ found }) => found)).toEqual([
      'troupe_spec: 1 copy, on disk',
      'troupe_spec_leases: 1 copy, in memory',
      'troupe_spec_events: 1 copy, in memory',
    ]);
    expect(checksNamed(healthy.checks, 'durability').map(({ found }) => found)).toContain(
      'Each write is stored on one server only: losing its disk loses the cluster.',
    );

    const { context } = statePaths(directory);
    await chmod(context, 0o644);
    const worldReadable = await doctor(directory);
    expect([worldReadable.code, checksNamed(worldReadable.checks, 'context')[0]?.found]).toEqual([
      1,
      `${context} can be read by others`,
    ]);
    await chmod(context, 0o600);

    await cluster.kill('up');
    const left = checksNamed((await doctor(directory)).checks, 'leftovers');
    expect(left.find(({ found }) => found.includes(directory))).toMatchObject({
      verdict: 'warning',
      cure: `troupe stop --directory ${directory}`,
    });
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
  const afterRemoval = await doctor(directory);
  expect(
    afterRemoval.checks.filter(({ found }) => found.includes(directory)).map(({ name }) => name),
  ).toEqual(['disk']);
}, 240_000);

test('text output has the verdict, name, finding and fix of each check', async () => {
  const { stdout } = await troupe(['doctor', '--directory', '/tmp/troupe-nowhere']);
  const lines = stdout.trimEnd().split('\n');
  expect(lines.find((line) => line.includes('packages'))).toMatch(/^ok +packages +nats-server containerd /);
  expect(lines.every((line) => /^(ok|WARNING|MISSING) +\S+ +\S/.test(line))).toBe(true);
  const long = `/tmp/${'x'.repeat(100)}`;
  const bad = await troupe(['doctor', '--directory', long]);
  expect(bad.code).toBe(1);
  expect(bad.stdout).toMatch(
    /MISSING +sockets +\S+ is too long by \d+ bytes - fix: choose a shorter --directory/,
  );
}, 120_000);
