// `troupe restore` on a new machine offers to remove the Nodes of the old ones.
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../../cli/run.ts';
import { ANSWER_LIMITS } from '../../cli/up/lost-nodes.ts';
import { processWorld } from '../../cli/world.ts';
import { computerName } from '../../daemon/node/computer-name.ts';
import { injectLimits } from '../support/limits.ts';
import { troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(180_000);
const root = mkdtempSync('/tmp/troupe-nodes-');
const file = join(root, 'prod.backup');
const oldCreds = join(root, 'old.creds');
let oldServer: string;
afterAll(() => rmSync(root, { recursive: true }));

async function must(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await troupe(args);
  if (code !== 0) throw new Error(`exit code ${code}: ${stdout}${stderr}`);
  return stdout;
}

async function up(directory: string, ...flags: string[]) {
  await must('up', '-d', '--runtime', 'simulated', '--directory', directory, ...flags);
  const client = (...args: string[]) => must(...args, '--context-file', join(directory, 'context.json'));
  const podNodes = async () =>
    String(JSON.parse(await client('get', 'pods', '-o', 'json')).items.map(({ spec }: any) => spec.nodeName));
  return {
    client,
    nodes: async () => (await client('get', 'nodes', '-o', 'name')).trim().split('\n').sort(),
    untilPodIsOn: (node: string) =>
      until(`the pod is on ${node}`, async () => (await podNodes()) === node || undefined, 90_000),
    [Symbol.asyncDispose]: async () => void (await must('down', '--yes', '--directory', directory)),
  };
}

/** Restores in a terminal, in which the time for an answer is short. */
async function restoreInTerminal(directory: string, answer: string | undefined, ...flags: string[]) {
  const world = processWorld();
  const chunks: unknown[] = [];
  const output = { isTty: true, write: (chunk: unknown) => void chunks.push(chunk), drained: async () => {} };
  async function* read(signal: AbortSignal) {
    if (answer !== undefined) yield Buffer.from(`${answer}\n`);
    else await world.clock.sleep(60_000, signal);
  }
  injectLimits(ANSWER_LIMITS, { withinMs: 500 });
  const io = { ...world.io, stdin: { ...world.io.stdin, isTty: true, read }, stdout: output, stderr: output };
  expect(
    await run(['restore', file, ...flags, '--cluster', 'prod', '--directory', directory], { ...world, io }),
  ).toBe(0);
  return chunks.join('');
}

/** The keys include the port, so the restored server has the old one's URL. */
async function oldNodeIsRefused(): Promise<boolean> {
  const { stderr } = await troupe([
    'get',
    'nodes',
    '--cluster',
    'prod',
    '--server',
    oldServer,
    '--creds',
    oldCreds,
  ]);
  return stderr.includes('does not accept these credentials');
}

beforeAll(async () => {
  const directory = join(root, 'old');
  await using old = await up(directory, '--node', 'old', '--cluster', 'prod');
  await old.client('create', 'deployment', 'web', '--image', 'nginx');
  await old.untilPodIsOn('old');
  await must('backup', file, '--keys', '--directory', directory);
  oldServer = JSON.parse(readFileSync(join(directory, 'context.json'), 'utf8')).server;
  copyFileSync(join(directory, 'nats/node-old.creds'), oldCreds);
  await must('stop', '--directory', directory);
  // This machine has run the cluster, so its Nodes are no less alive than before.
  expect(await troupe(['restore', file, '--yes', '--directory', directory])).toMatchObject({
    code: 0,
    stderr: expect.not.stringContaining('Nodes'),
  });
});

test('without a terminal the Nodes stay, and the printed commands remove them', async () => {
  const directory = join(root, 'script');
  const { stdout, stderr } = await troupe(['restore', file, '--cluster', 'prod', '--directory', directory]);
  expect(stdout).toMatch(/^restored the keys\nrestored \d+ records .*\n$/);
  await using cluster = await up(directory);
  expect(await cluster.nodes()).toEqual([`node/${computerName()}`, 'node/old'].sort());
  expect(await oldNodeIsRefused()).toBe(false);
  for (const [, command] of stderr.matchAll(/^ {2}troupe (.*)$/gm)) await must(...command!.split(' '));
  expect(await oldNodeIsRefused()).toBe(true);
  expect(await cluster.nodes()).toEqual([`node/${computerName()}`]);
});

test('after a yes the Nodes and their credentials are gone, and their pods are replaced', async () => {
  const directory = join(root, 'yes');
  expect(await restoreInTerminal(directory, 'y')).toContain('removed the Nodes old');
  await using cluster = await up(directory);
  expect(await cluster.nodes()).toEqual([`node/${computerName()}`]);
  await cluster.untilPodIsOn(computerName());
  await until('the old credential is refused', async () => (await oldNodeIsRefused()) || undefined, 20_000);
  await must('keys', 'rotate', 'api-ca', '--directory', directory);
});

test.each(['n', undefined])('the answer %s keeps them', async (answer) => {
  const text = await restoreInTerminal(join(root, `answer-${answer}`), answer);
  expect(text).toContain('troupe delete node old --context-file');
  expect(text).not.toContain('removed the Nodes');
});

test('--yes asks nothing, and keeps them', async () => {
  const text = await restoreInTerminal(join(root, 'script-in-terminal'), 'y', '--yes');
  expect(text).toContain('troupe delete node old --context-file');
  expect(text).not.toContain('[y/N]');
});
