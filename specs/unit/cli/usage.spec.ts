import { type CliWorld, Session } from '../../../cli/session.ts';
import { COMMANDS } from '../../../cli/table.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { Rig } from './rig.ts';

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
});
beforeEach(() => {
  rig.contexts.length = 0;
});
afterAll(() => rig.stop());

test('the context is chosen by options and environment', async () => {
  await rig.run('get ns --server nats://a:1 --user u', { env: { TROUPE_PASSWORD: 'p' } });
  await rig.run('get ns', { env: { TROUPE_SERVER: 'nats://b:2', TROUPE_CLUSTER: 'dev' } });
  expect(rig.contexts).toEqual([
    { cluster: 'dev', server: 'nats://a:1', user: 'u', pass: 'p' },
    { cluster: 'dev', server: 'nats://b:2', user: undefined, pass: undefined },
  ]);
});

test('the error for an unreachable cluster names it and omits the password', async () => {
  const { code, out, err } = await rig.run(
    'get pods --cluster lab --server nats://u:secret@h:4222 --request-timeout 1s',
  );
  expect({ code, out }).toEqual({ code: 1, out: '' });
  expect(err).toBe('The connection to the cluster "lab" at nats://h:4222 failed - is it up? (troupe up)\n');
});

test('reports a cluster with no context file and no --server', async () => {
  const env = { TROUPE_SERVER: '', XDG_STATE_HOME: '/no/where' };
  expect(await rig.run('get pods', { env })).toEqual({
    code: 1,
    out: '',
    err:
      'The connection to the cluster "dev" failed: there is no /no/where/troupe/dev/context.json and ' +
      'no --server - ' +
      'is it up? (troupe up)\n',
  });
});

test('Ctrl-C cancels a request in flight', async () => {
  const stopped = await Rig.start();
  await stopped.stop();
  const waiting = stopped.spawn('get pods --request-timeout 60s', { tty: true });
  const notice = 'Waiting for the cluster "dev" to respond; press Ctrl-C to cancel\n';
  expect(await waiting.printed(/Waiting/)).toBe(notice);
  waiting.stop();
  expect(await waiting.outcome).toEqual({ code: 130, out: '', err: notice });
});

test.each([
  ['announces a wait', new AbortController().signal, 1],
  ['is silent after Ctrl-C', AbortSignal.abort(), 0],
])('a failed attempt %s', async (_title, signal, lines) => {
  const [write, connect] = [jest.fn(), jest.fn()];
  const world = { io: { env: {}, signal, stderr: { isTty: true, write } }, clock: systemClock(), connect };
  await new Session(world as unknown as CliWorld, { server: 'nats://a:1' }).connection();
  connect.mock.calls[0][1].onRetry(new TroupeError('UNAVAILABLE', 'the connection is closed'));
  expect(write).toHaveBeenCalledTimes(lines);
});

test.each(['why payment a', 'actor stuck'])(
  '%s says what it waits for, also without a terminal',
  async (line) => {
    const stopped = await Rig.start();
    await stopped.stop();
    const waiting = stopped.spawn(`${line} --request-timeout 5s`);
    expect(await waiting.printed(/Waiting/)).toContain('no Troupe process serves the cluster');
    waiting.stop();
    expect(await waiting.outcome).toMatchObject({ code: 130, out: '' });
  },
);

describe('invalid command lines', () => {
  test.each([
    ['foo', 'error: unknown command "foo" for "troupe"'],
    ['gte image web', 'error: unknown command "gte" for "troupe"\n\nDid you mean this?\n\tget'],
    ['-n shop foo', 'error: unknown command "foo" for "troupe"'],
    [
      'get',
      'error: You must specify the type of resource to get. Use "troupe api-resources" for a complete ' +
        'list of supported resources.',
    ],
    ['get foo', 'error: the server doesn\'t have a resource type "foo"'],
    ['get pods --foo', "error: unknown flag: --foo\nSee 'troupe get --help' for usage."],
    [
      'exec web --directory /srv -- ls',
      "error: unknown flag: --directory\n\nDid you mean this?\n\t--context-file\n\nSee 'troupe exec --help' for usage.",
    ],
    ['get pods -x', "error: unknown shorthand flag: 'x' in -x\nSee 'troupe get --help' for usage."],
    ['get pods -o', "error: flag needs an argument: --output\nSee 'troupe get --help' for usage."],
    [
      'get pods -o foo',
      'error: unable to match a printer suitable for the output format "foo", allowed formats are: ' +
        'json,name,wide,yaml',
    ],
    ['get pods a -l b=c', 'error: name cannot be provided when a selector is specified'],
    ['get pod a -A', 'error: a resource cannot be retrieved by name across all namespaces'],
    ['get po,no -w', 'error: you may only specify a single resource type'],
    [
      'get pods --request-timeout soon',
      'error: Invalid timeout value "soon": expected a duration such as 1s, 2m, 3h, or a number of seconds',
    ],
    [
      'get pod/a b',
      'error: there is no need to specify a resource type as a separate argument when passing arguments in ' +
        "resource/name form (e.g. 'troupe get resource/<resource_name>' instead of 'troupe get " +
        "resource resource/<resource_name>'",
    ],
    [
      'describe',
      'error: You must specify the type of resource to describe. Use "troupe api-resources" for a ' +
        'complete list of supported resources.',
    ],
    ['apply', "error: must specify -f\nSee 'troupe apply --help' for usage."],
    ['apply -f /no/file', 'error: the path "/no/file" does not exist'],
    ['apply -f empty.yaml', 'error: no objects passed to apply'],
    [
      'apply -f x --dry-run=foo',
      'error: Invalid dry-run value (foo). Must be "none", "server", or "client".',
    ],
    [
      'apply -f x --validate=foo',
      'error: invalid - validate option "foo"; must be one of: strict (or true), warn, ignore (or false)',
    ],
    ['delete pods', 'error: resource(s) were provided, but no name was specified'],
    ['delete pods a --all', 'error: name cannot be provided when a selector is specified'],
    ['delete pods --all -l a=b', "error: setting 'all' parameter but found a non empty selector. "],
    ['delete pod a --now --grace-period=3', 'error: --now and --grace-period cannot be specified together'],
    [
      'delete pod a --force --grace-period=3',
      'error: --force and --grace-period greater than 0 cannot be specified together',
    ],
    [
      'logs',
      "error: expected 'logs [-f] [-p] (POD | TYPE/NAME) [-c CONTAINER]'.\nPOD or TYPE/NAME is a " +
        "required argument for the logs command\nSee 'troupe logs --help' for usage.",
    ],
    ['api-resources x', "error: unexpected arguments: [x]\nSee 'troupe api-resources --help' for usage."],
  ])('rejects troupe %s', async (line, text) => {
    expect(await rig.run(line, { files: { 'empty.yaml': '# nothing\n' } })).toEqual({
      code: 1,
      out: '',
      err: `${text}\n`,
    });
  });
});

describe('help', () => {
  test('lists every command', async () => {
    const { code, out } = await rig.run('--help');
    expect(code).toBe(0);
    for (const { name, summary } of COMMANDS)
      expect(out.replace(/\s+/g, ' ')).toContain(`${name} ${summary}`);
    expect((await rig.run('')).out).toBe(out);
  });
  test.each(COMMANDS.map(({ name }) => name))('%s --help prints usage without connecting', async (name) => {
    const { code, out, err } = await rig.run(`${name} --help`);
    expect({ code, err }).toEqual({ code: 0, err: '' });
    expect(out).toContain(`Usage: troupe ${name} `);
    expect(rig.contexts).toEqual([]);
  });
  test('introduces a container orchestrator, and lists the commands of a cluster first', async () => {
    const { out } = await rig.run('--help');
    expect(out).toMatch(/^Usage: .*\n\nTroupe is a container orchestrator /);
    expect(out.match(/^.* Commands:$/m)?.[0]).toBe('Cluster Commands:');
  });
  test('groups commands by topic', async () => {
    const { out } = await rig.run('--help');
    expect(out).toMatch(/^Cluster Commands:\n {2}up /m);
    expect(out).toMatch(/^Workload Commands:\n {2}expose .*\n {2}scale /m);
    expect(out).not.toMatch(/^Commands:/m);
  });
  test('a lab subcommand shows only the flags that apply to it', async () => {
    const { code, out } = await rig.run('lab cut --help');
    expect(code).toBe(0);
    expect(out).toMatch(/^Usage: troupe lab cut .*--one-way.*--directory/s);
    expect(out).not.toContain('--nodes');
    expect((await rig.run('lab --nodes 0 up')).err).toContain('invalid argument "0" for "--nodes"');
  });
  const CLIENT_COMMANDS = [
    'get',
    'describe',
    'apply',
    'create',
    'delete',
    'logs',
    'events',
    'facts',
    'api-resources',
    'version',
  ];
  test.each(CLIENT_COMMANDS)('%s --help has usage, examples and the global options', async (name) => {
    const { code, out, err } = await rig.run(`${name} --help`);
    expect({ code, err }).toEqual({ code: 0, err: '' });
    expect(out).toContain(`Usage: troupe ${name} `);
    expect(out).toContain('Examples:\n');
    expect(out).toContain('--server <url>');
    expect((await rig.run(`help ${name}`)).out).toBe(out);
  });
});
