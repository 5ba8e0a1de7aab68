// `troupe logs` for several containers and pods, and its errors, which match kubectl's.
import { parseNodeFlags } from '../../../cli/up/node-flags.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { Rig } from './rig.ts';

let rig: Rig;

beforeAll(async () => {
  rig = await Rig.start();
  const pods = ['one', 'two'].map((name) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: { app: 'web' } },
    spec: {
      initContainers: [{ name: 'first', image: 'i' }],
      containers: [
        { name: 'a', image: 'i' },
        { name: 'b', image: 'i' },
      ],
    },
  }));
  await rig.client.apply(pods as any);
  for (const name of ['one', 'two']) {
    await rig.client.pod(name).until(({ status }) => status?.phase === 'Running', { withinMs: 45_000 });
  }
  rig.logs = ({ container, tailLines }) => [`${container} ${tailLines ?? 'all'}\nun`, 'ended'];
});

afterAll(() => rig.stop());

test('--all-containers prints the logs in container start order', async () => {
  expect(await rig.run('logs one --all-containers')).toEqual({
    code: 0,
    out: 'first all\nunendeda all\nunendedb all\nunended',
    err: '',
  });
});

test('--prefix labels each line with its pod and container', async () => {
  expect(await rig.run('logs one -c b --prefix')).toEqual({
    code: 0,
    out: '[pod/one/b] b all\n[pod/one/b] unended\n',
    err: '',
  });
});

test('a selector prints the last 10 lines of each matching pod unless --tail is given', async () => {
  expect(await rig.run('logs -l app=web -c a --prefix')).toMatchObject({
    code: 0,
    out: '[pod/one/a] a 10\n[pod/one/a] unended\n[pod/two/a] a 10\n[pod/two/a] unended\n',
  });
  expect(await rig.run('logs -l app=web -c a --tail=-1')).toMatchObject({
    out: 'a all\nunendeda all\nunended',
  });
  expect(await rig.run('logs -l app=nope')).toEqual({
    code: 0,
    out: '',
    err: 'No resources found in default namespace.\n',
  });
});

test.each([
  ['logs', "expected 'logs [-f] [-p] (POD | TYPE/NAME) [-c CONTAINER]'."],
  ['logs one -l app=web', 'only a selector (-l) or a POD name is allowed'],
  ['logs one -c a --all-containers', '--all-containers=true should not be specified with container name "a"'],
  ['logs one --tail=-2', '--tail must be greater than or equal to -1: "-2"'],
  ['logs one --max-log-requests=0', '--max-log-requests must be greater than or equal to 1: "0"'],
  [
    'logs -f -l app=web --all-containers --max-log-requests=5',
    'you are attempting to follow 6 log streams, but maximum allowed concurrency is 5, ' +
      'use --max-log-requests to increase the limit',
  ],
])('rejects troupe %s', async (line, problem) => {
  const { code, out, err } = await rig.run(line);
  expect([code, out]).toEqual([1, '']);
  expect(err).toContain(problem);
});

test('a container without a log stops the command, unless --ignore-errors is given', async () => {
  const { logs } = rig;
  rig.logs = ({ container, name, previous }) => {
    const reason = `previous terminated container "${container}" in pod "${name}" not found`;
    throw previous
      ? new TroupeError('BAD_REQUEST', reason)
      : new Error('it is the former run that is wanted');
  };
  const { code, out, err } = await rig.run('logs -l app=web -p -c a');
  const problem = 'previous terminated container "a" in pod "one" not found';
  expect([code, out]).toEqual([1, '']);
  expect(err).toContain(problem);
  const ignored = await rig.run('logs -l app=web -p -c a --ignore-errors');
  expect(ignored).toMatchObject({ code: 0, out: '' });
  expect(ignored.err).toContain('in pod "one" not found');
  expect(ignored.err).toContain('in pod "two" not found');
  rig.logs = logs;
});

test("parses the node's log and PID limits under the kubelet's flag names", () => {
  expect(
    parseNodeFlags({ containerLogMaxSize: '1Mi', containerLogMaxFiles: '3', podMaxPids: '64' }, 'up').limits,
  ).toEqual({
    logFileBytes: 2 ** 20,
    logFiles: 3,
    podProcesses: 64,
  });
  expect(parseNodeFlags({ podMaxPids: '-1' }, 'up').limits).toEqual({});
  const wrong: [object, string][] = [
    [
      { containerLogMaxSize: '1MB' },
      'invalid argument "1MB" for "--container-log-max-size" flag: unable to parse',
    ],
    [{ containerLogMaxSize: '0' }, 'must be greater than 0'],
    [{ containerLogMaxFiles: '1' }, 'must be greater than 1'],
    [{ podMaxPids: '0' }, 'must be -1 or greater than 0'],
  ];
  for (const [flags, problem] of wrong) expect(() => parseNodeFlags(flags, 'up').limits).toThrow(problem);
});
