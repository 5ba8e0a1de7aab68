// What the setup installs for the demo.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { inNode } from './in-node.ts';

const V2 = 'cgroup2 /sys/fs/cgroup cgroup2 rw,nosuid 0 0\n';
const V1 = 'tmpfs /sys/fs/cgroup tmpfs ro 0 0\ncgroup /sys/fs/cgroup/cpu cgroup rw,cpu 0 0\n';

test.each([
  ['a machine', '000001ffffffffff', V2, true],
  ['control groups of version 1', '000001fffeffffff', V1, true],
  ["a container with Docker's default capabilities", '00000000a80425fb', V2, false],
  ['read-only control groups', '000001ffffffffff', V2.replace('rw', 'ro'), false],
  ['no control groups', '000001ffffffffff', '', false],
])('decides whether packages would let containers run: %s', (_, bits, mounts, expected) => {
  expect(inNode('decide.mjs', 'canRunContainers', { status: `CapEff:\t${bits}\n`, mounts })).toBe(expected);
});

test('leaves out the tools, and no package that the command imports', () => {
  const whole = JSON.parse(readFileSync('package.json', 'utf8'));
  const { devDependencies: kept } = inNode('decide.mjs', 'demoManifest', whole) as typeof whole;
  const leftOut = Object.keys(whole.devDependencies).filter((name) => !(name in kept));
  expect(leftOut).toEqual(expect.arrayContaining(['jest', 'typescript', '@biomejs/biome']));
  const folders = 'actors cli client daemon dashboard gateway lab library messaging schemas'.split(' ');
  // lab/explore/types runs the compiler of the user's project.
  const search = ['-rhoE', '--exclude-dir=types', "from '[^.'][^']*'", ...folders];
  const imports = execFileSync('grep', search, { encoding: 'utf8' });
  expect(leftOut.filter((name) => new RegExp(`'${name}['/]`).test(imports))).toEqual([]);
});
