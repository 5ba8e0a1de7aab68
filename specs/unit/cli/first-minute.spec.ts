// What a newcomer types first: --version, help, typing errors and the Tab key.
import { ACTIONS } from '../../../cli/command-line.ts';
import { Rig } from './rig.ts';

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
  await rig.run('create configmap first');
  await rig.run('create configmap second');
  await rig.run('create configmap other -n kube-system');
});
afterAll(() => rig.stop());

test('--version prints the version without connecting', async () => {
  const connections = rig.contexts.length;
  const { out } = await rig.run('version --client');
  expect(await rig.run('--version')).toEqual({
    code: 0,
    out: out.replace('Client Version: v', 'troupe '),
    err: '',
  });
  expect(rig.contexts).toHaveLength(connections);
});

test.each(['--help', 'actor --help', 'lab --help'])(
  'troupe %s lists commands before options',
  async (line) => {
    const headings = (await rig.run(line)).out.match(/(Commands|Options):$/gm)!;
    expect(headings.join('')).toMatch(/^(Commands:)+(Options:)+$/);
  },
);

test("up's help has its options in small groups, the general ones first", async () => {
  const groups = (await rig.run('up --help')).out.match(/^.*Options:\n(.+\n)+/gm)!.slice(0, -1);
  expect(groups[0]).toMatch(/^Options:\n.*--detach.*--runtime/s);
  expect(groups).toContainEqual(
    expect.stringMatching(/^Backup Options:\n.*--backup-keys.*--no-backup-keys/s),
  );
  expect(groups.filter((group) => group.match(/^ {2}-/gm)!.length > 15)).toEqual([]);
});

test('up refuses a cluster name that no bucket can have, before it starts anything', async () => {
  const { code, err } = await rig.run('up --runtime simulated --cluster my_app');
  expect([code, err]).toEqual([1, expect.stringContaining('invalid --cluster "my_app": must be a name of')]);
});

test.each([
  ['aply -f x', ['apply']],
  ['-n shop gte pods', ['get']],
  ['dash', ['dashboard']],
  ['help aply', ['apply']],
  ['--verison', ['--version']],
  ['get pods --namespce=x', ['--namespace']],
  ['up --detatch', ['--detach']],
  ['sim run --seads 3', ['--seeds']],
  ['sim chekc', ['check']],
  ['rollout stauts deploy/web', ['status']],
  ['get pdos', ['pods']],
  ['describe deploymnet web', ['deployments']],
  ['nonsense', []],
  ['get pods --zz', []],
])('troupe %s fails and suggests %j', async (line, expected) => {
  const { code, err } = await rig.run(line);
  expect(code).not.toBe(0);
  expect(err.match(/(?<=^\t).*/gm) ?? []).toEqual(expected);
});

test("a suggestion has kubectl's form", async () => {
  expect((await rig.run('get --wach')).err).toBe(
    "error: unknown flag: --wach\n\nDid you mean this?\n\t--watch\n\nSee 'troupe get --help' for usage.\n",
  );
});

describe('completion', () => {
  const candidates = async (line: string) => {
    const { code, out, err } = await rig.run(`__complete ${line.replace(/ $/, " ''")}`);
    expect({ code, err }).toEqual({ code: 0, err: '' });
    return out.match(/^[^\t\n]+/gm) ?? [];
  };

  test.each([
    ['ap', ['apply', 'api-resources']],
    ['-n get ap', ['apply', 'api-resources']],
    ['help app', ['apply']],
    ['up --det', ['--detach']],
    ['get pods --names', ['--namespace']],
    ['sim ch', ['check']],
    ['lab cut --one', ['--one-way']],
    ['rollout re', ['restart', 'resume']],
    ['rollout status deploy', ['deployments']],
    ['get configm', ['configmaps']],
    ['get cm s', ['second']],
    ['get cm -n kube-system o', ['other']],
    ['describe cm/f', ['cm/first']],
    ['get pods -n kube-s', ['kube-system']],
    ['drain ', ['n1']],
    ['apply -f ', []],
    ['exec web -- --names', []],
    ['get nonsense ', []],
    ['get configm --cluster down --server nats://a:1 --cont', ['--context', '--context-file']],
  ])('troupe %s', async (line, expected) => {
    expect(await candidates(line)).toEqual(expected);
  });

  test.each(Object.entries(ACTIONS))(
    'the help of %s names each action that is completed',
    async (name, actions) => {
      const words = (await rig.run(`${name} --help`)).out.match(/[\w-]+/g);
      expect(words).toEqual(expect.arrayContaining([...actions]));
    },
  );
});
