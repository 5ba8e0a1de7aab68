// The built command with more objects, files and bytes than its process has listeners, descriptors and memory for.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { programPath } from '../../daemon/supervision/roles.ts';

const home = mkdtempSync(join(tmpdir(), 'troupe-command-limits-'));
const COUNT = 150;

function shell(script: string, input = '') {
  const env = { PATH: process.env.PATH, HOME: home, XDG_STATE_HOME: home };
  const define = `troupe() { '${process.execPath}' '${programPath()}' "$@"; }`;
  return spawnSync('sh', ['-c', `${define}; ${script}`], { cwd: home, env, input, encoding: 'utf8' });
}

beforeAll(() => {
  mkdirSync(join(home, 'app'));
  for (let index = 0; index < COUNT; index += 1) {
    const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: `c${index}` } };
    writeFileSync(join(home, `app/c${index}.json`), JSON.stringify(object));
  }
  expect(shell('troupe up --detach --runtime simulated --node n1').status).toBe(0);
}, 120_000);

afterAll(() => {
  shell('troupe down --yes');
  rmSync(home, { recursive: true, force: true });
}, 60_000);

test.each([
  ['apply -f app', COUNT],
  ['create configmap all --from-file app', 1],
  ['delete -f app', COUNT],
])(
  '%s needs no descriptor for each file, and prints no warning',
  (command, lines) => {
    const { stdout, stderr } = shell(`ulimit -n 64; troupe ${command}`);
    expect(stderr).toBe('');
    expect(stdout.trim().split('\n')).toHaveLength(lines);
  },
  60_000,
);

test('drain evicts more than ten pods without a warning', () => {
  const spec = { nodeName: 'n1', containers: [{ name: 'main', image: 'web' }] };
  const items = Array.from({ length: 12 }, (_, index) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: `p${index}` },
    spec,
  }));
  shell('troupe apply -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  const { stdout, stderr } = shell('troupe drain n1 --force --grace-period=1');
  expect(stdout.match(/ evicted$/gm)).toHaveLength(12);
  expect(stderr).not.toContain('MaxListeners');
}, 60_000);

test.each([
  ['apply -f /dev/stdin', 8],
  ['create configmap big --from-file=key=/dev/stdin', 1],
  ['get pods --context-file /dev/stdin', 4],
  ['get pods --server 127.0.0.1:1 --creds /dev/stdin', 4],
])(
  '%s refuses an endless pipe',
  (command, mebibytes) => {
    expect(shell(`yes | troupe ${command}`).stderr).toContain(`has more than ${mebibytes} MiB`);
  },
  60_000,
);
