// A real Prometheus that is set up as the monitoring guide says, and promtool's tests of rules.
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { kubectl } from './kubectl.ts';
import { until } from './real-cluster.ts';

const run = promisify(execFile);

export const SHIPPED_RULES = `rule_files: ['${resolve('examples/monitoring')}/*.yaml']\n`;

/** Runs the guide's commands on the cluster of `directory`, and returns its jobs. Their files are in `work`. */
export async function followGuide(
  directory: string,
  work: string,
): Promise<{ ownJobs: string; podJob: string }> {
  const { kubeconfig } = statePaths(directory);
  const { host } = new URL(parse(await readFile(kubeconfig, 'utf8')).clusters[0].cluster.server);
  const guide = (await readFile('docs/operations/monitoring.md', 'utf8')).split(
    '### Scrape with Prometheus',
  )[1]!;
  const blocks = [...guide.matchAll(/```\w+\n([^`]+)```/g)].map(([, text]) =>
    text!.replaceAll('/etc/prometheus', work).replaceAll('127.0.0.1:6443', host),
  );
  const env = { PATH: process.env.PATH, HOME: work, KUBECONFIG: kubeconfig };
  await run('sh', ['-ec', blocks[0]!.replace(/^kubectl/gm, kubectl)], { env });
  return { ownJobs: blocks[1]!, podJob: blocks[2]! };
}

export async function startPrometheus(program: string, config: string, work: string) {
  const cwd = await mkdtemp(join(work, 'prometheus-'));
  await writeFile(
    join(cwd, 'prometheus.yml'),
    `global: { scrape_interval: 2s, evaluation_interval: 2s }\n${config}`,
  );
  const address = `127.0.0.1:${await freePort('127.0.0.1')}`;
  const flags = [
    '--config.file=prometheus.yml',
    '--storage.tsdb.path=data',
    `--web.listen-address=${address}`,
  ];
  const child = spawn(program, flags, { cwd, stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(child, 'close');
  let log = '';
  child.stderr.on('data', (text) => {
    log += text;
  });
  const query = async (
    text: string,
  ): Promise<{ metric: Record<string, string>; value: [at: number, text: string] }[]> => {
    if (child.exitCode !== null) throw new Error(log);
    if (!log.includes('Server is ready')) return [];
    const response = await fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(text)}`);
    return ((await response.json()) as any).data.result;
  };
  return {
    query,
    becomes: (text: string, withinMs = 45_000) => until(text, async () => (await query(text))[0], withinMs),
    log: () => log,
    async [Symbol.asyncDispose]() {
      child.kill();
      await closed;
    },
  };
}

/** Expects that `promtool test rules` passes these tests of a rule file. */
export function expectRulesPass(rules: string, tests: readonly object[]): void {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-alerts-'));
  try {
    const file = join(directory, 'tests.yaml');
    writeFileSync(file, JSON.stringify({ rule_files: [rules], evaluation_interval: '30s', tests }));
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
    expect({ status, output: stdout + stderr }).toEqual({
      status: 0,
      output: expect.stringContaining('SUCCESS'),
    });
  } finally {
    rmSync(directory, { recursive: true });
  }
}
