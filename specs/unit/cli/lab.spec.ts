// `troupe lab` rejects invalid command lines before it creates anything.
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { Rig } from './rig.ts';

let rig: Rig;
let directory: string;
beforeEach(async () => {
  rig = await Rig.start();
  directory = await mkdtemp('/tmp/troupe-lab-');
});
afterEach(async () => {
  await rig.stop();
  await rm(directory, { recursive: true });
});

const usage = "\nSee 'troupe lab --help' for usage.\n";

test.each([
  ['lab', 'error: a command is required: use one of up, down, status, '],
  ['lab fry', 'error: unknown command "fry": use one of up, down, status, '],
  ['lab up --nodes 0', `error: invalid argument "0" for "--nodes" flag: must be in range [1-50]${usage}`],
  ['lab up --nodes x', `error: invalid argument "x" for "--nodes" flag: must be in range [1-50]${usage}`],
  ['lab up --hosts 21', `error: invalid argument "21" for "--hosts" flag: must be in range [1-20]${usage}`],
  [
    'lab up --name ../x',
    'error: invalid --name "../x": use up to 20 characters from a-z, 0-9 and \'-\', starting with a letter',
  ],
  [
    'lab up --image redis',
    'error: invalid --image "redis": use one of busybox, nginx, or the path of an image archive',
  ],
  ['lab up --members 8', 'error: invalid argument "8" for "--members" flag: must be in range [1-7]'],
  ['lab up --members 3 --hosts 2', 'error: --members cannot be combined with --hosts'],
  ['lab up --members 3 --nodes 2', 'error: --nodes includes the members, so it must be at least 3'],
  [
    'lab up --members 3 --profile kubernetes',
    'error: --members cannot be combined with --profile kubernetes',
  ],
  [
    'lab up --profile k8s',
    'error: invalid argument "k8s" for "--profile" flag: must be troupe or kubernetes',
  ],
  ['lab up n1', 'error: unexpected arguments: n1'],
  ['lab status -o xml', 'error: unable to match a printer suitable for the output format "xml"'],
  ['lab status', 'error: there is no lab "lab" in '],
  ['lab cut n1', 'error: there is no lab "lab" in '],
  ['lab exec n1', 'error: there is no lab "lab" in '],
])('rejects troupe %s', async (line, text) => {
  const { code, out, err } = await rig.run(`${line} --directory ${directory}`);
  expect({ code, out }).toEqual({ code: 1, out: '' });
  expect(err).toContain(text);
  expect(await readdir(directory)).toEqual([]);
});
