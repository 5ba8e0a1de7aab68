// Every command and flag on a cluster in Docker: it reaches the container, works outside, or is refused with a remedy.
// No engine runs here. specs/system/docker-up.spec.ts has a real one.

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Command, type Option } from 'commander';
import fc from 'fast-check';
import { balancerPool } from '../../../actors/service/load-balancer/pool.ts';
import { ACTIONS } from '../../../cli/command-line.ts';
import {
  COPIED_FLAGS,
  innerFlags,
  MOUNTED_FLAGS,
  OUTER_FLAGS,
  parsePublish,
  REFUSED_FLAGS,
} from '../../../cli/docker/flags.ts';
import { type DockerInvocation, RECORD_FILE } from '../../../cli/docker/locations.ts';
import { mountFlag } from '../../../cli/docker/mounts.ts';
import { defaultPoolOf, flagsForNewContainer, outerSettings } from '../../../cli/docker/outer-settings.ts';
import { readRecord, writeRecord } from '../../../cli/docker/record.ts';
import { ROUTES } from '../../../cli/docker/routes.ts';
import { run } from '../../../cli/run.ts';
import type { CliWorld } from '../../../cli/session.ts';
import { COMMANDS } from '../../../cli/table.ts';
import { flagName } from '../../../cli/up/remembered-flags.ts';
import { saveNatsContext } from '../../../daemon/nats-context.ts';
import { systemClock } from '../../../messaging/system/index.ts';

const home = mkdtempSync(join(tmpdir(), 'troupe-in-docker-'));
const env = { XDG_STATE_HOME: home, HOME: home, PATH: join(home, 'empty') };
afterAll(() => rmSync(home, { recursive: true }));

function write(path: string, text: string): void {
  mkdirSync(dirname(join(home, path)), { recursive: true });
  writeFileSync(join(home, path), text, { mode: 0o700 });
}

beforeAll(() => {
  writeRecord(join(home, 'troupe/dev'), {
    cluster: 'dev',
    program: 'docker',
    name: 'troupe-dev-1',
    image: 'a',
  });
  write('file', '');
});

/** Resolves to `outside` if the ordinary command would run, to `container` if it needs the engine, or to the error. */
async function attempt(line: string, PATH = env.PATH): Promise<string> {
  let text = '';
  const ordinary = async () => {
    text = 'outside';
  };
  const row = COMMANDS.find(({ name }) => name === line.split(' ')[0])!;
  const load = async () => ({ command: { ...(await row.load()).command, run: ordinary } });
  const output = { isTty: false, write: (chunk: string) => (text += chunk) };
  const io = { stdout: output, stderr: output, env: { ...env, PATH }, signal: new AbortController().signal };
  const world = { io, clock: systemClock() } as unknown as CliWorld;
  await run(line.replaceAll('~', home).split(' '), world, [{ ...row, load }]);
  return text.includes('there is no docker command') ? 'container' : text.replaceAll(home, '~');
}

async function declared(name: string): Promise<Command> {
  const command = new Command(name).exitOverride();
  (await COMMANDS.find((row) => row.name === name)!.load()).command.declare(command);
  return command;
}

const takesPath = ({ flags }: Option) => /<(path|file|directory)>/.test(flags);
const SAMPLES: Record<string, string> = {
  wait: '5s',
  forget: 'tls-san',
  publish: '80',
  mount: '~:/src',
  'docker-arg': '--memory=1g',
  'grace-period': '1',
  directory: '~/troupe/dev',
};
const wordOf = (option: Option) =>
  option.long +
  (option.required ? `=${SAMPLES[option.name()] ?? (takesPath(option) ? '~/file' : '-1')}` : '');

test('[long] every command with a state directory has a route', async () => {
  const forms: Record<string, string[]> = { container: [], outside: [], refused: [] };
  const names: string[] = [];
  for (const { name } of COMMANDS) {
    const command = await declared(name);
    // A lab and the demo have directories of their own.
    if (!command.options.some(({ long }) => long === '--directory') || ['lab', 'demo'].includes(name))
      continue;
    names.push(name);
    const bare = command.registeredArguments[0]?.required ? (ACTIONS[name] ? [] : ['~/file']) : [''];
    for (const action of [...bare, ...(ACTIONS[name] ?? [])]) {
      const form = `${name} ${action}`.trim();
      const outcome = await attempt(form);
      expect([form, await attempt(`${form} --directory ~/other`)]).toEqual([form, 'outside']);
      forms[/which runs in Docker: \w/.test(outcome) ? 'refused' : outcome]!.push(form);
    }
  }
  expect(names.sort()).toEqual(Object.keys(ROUTES).sort());
  expect(Object.values(forms).map((list) => list.sort().join(', '))).toEqual([
    'backup ~/file, credential revoke, doctor, down, keys list, keys retire, keys rotate, restore ~/file, stop, up',
    'credential create, credential list, kubeconfig, kubeconfig create, kubeconfig list, kubeconfig revoke, ' +
      'nats context, nats create, nats renew, token delete, token list',
    'host, host join, member invite, member list, member remove, member reset, node, node join, systemd-unit, token create',
  ]);
});

test.each(['up', 'stop', 'down', 'backup ~/file', 'restore ~/file', 'keys list', 'doctor'])(
  '[long] each flag of "%s" reaches the container unchanged, or is refused with a remedy',
  async (form) => {
    const name = form.split(' ')[0]!;
    const { options } = await declared(name);
    const refused = REFUSED_FLAGS[name] ?? {};
    const listed = [...Object.keys(refused), ...(COPIED_FLAGS[name] ?? [])];
    expect(options.map((option) => option.attributeName())).toEqual(expect.arrayContaining(listed));
    for (const option of options) {
      const key = option.attributeName();
      const word = wordOf(option);
      const refusal =
        !option.negate &&
        refused[key] &&
        `error: ${option.long} does not apply to a cluster in Docker: ${refused[key]}\n`;
      expect([word, await attempt(`${form} ${word}`)]).toEqual([
        word,
        refusal || (key === 'dryRun' ? 'outside' : 'container'),
      ]);
      if (takesPath(option)) expect([...listed, ...OUTER_FLAGS]).toContain(key);
      if (OUTER_FLAGS.includes(key)) continue;
      const [outer, inner] = [await declared(name), await declared(name)];
      outer.parseOptions([word, word]);
      expect(inner.parseOptions(innerFlags(outer.opts()))).toEqual({ operands: [], unknown: [] });
      expect(inner.opts()).toEqual(outer.opts());
    }
  },
);

test('a backup runs in the container however its cluster is named, and only for that cluster', async () => {
  await saveNatsContext(
    'own',
    { cluster: 'dev', server: 'tls://127.0.0.1:1', creds: `${home}/troupe/dev/admin.creds` },
    env,
  );
  for (const flags of ['--cluster dev', '--context-file ~/troupe/dev/context.json', '--context own'])
    expect([flags, await attempt(`backup f ${flags}`)]).toEqual([flags, 'container']);
  for (const flags of ['--cluster prod', '--context-file ~/context.json', '--server nats://127.0.0.1:1'])
    expect([flags, await attempt(`backup f ${flags}`)]).toEqual([flags, 'outside']);
});

test.each([
  ['up --server nats://127.0.0.1:1', /--server or TROUPE_SERVER does not apply.* run the image yourself/],
  ['up --registry-mirror docker.io=http://localhost:5000', /use an address that containers can reach/],
  ['up --private-registry ~/absent', /cannot read ~\/absent: no such file/],
  ['up --publish 80 --cluster new', /--publish needs --docker/],
  ['up --publish 80:0', /invalid --publish "80:0": a port must be between/],
  ['up --publish 1.2.3:80:80', /1.2.3 is not an IP address/],
  ['up --mount ~:/src --cluster new', /--mount needs --docker/],
  ['up --docker-arg=--init --cluster new', /--docker-arg needs --docker/],
  ['up --mount ~:src', /invalid --mount "~:src": use LOCAL:PATH/],
  ['up --mount ~:/src:rx', /use LOCAL:PATH/],
  ['up --mount ~/absent:/src', /cannot mount ~\/absent: no such file/],
  ['up --mount ~/file:/src', /cannot mount ~\/file: it is not a folder/],
  ['up --mount ~:/src --mount ~/troupe:/src/', /another --mount has the path \/src/],
  ['up --mount ~:/var/lib/troupe/dev/node/persistent', /the node needs its own \/var\/lib\/troupe,/],
  ['up --mount ~:/src/../usr', /the node needs its own \/usr\//],
  ['up --mount ~:/src --volume-directory /srcs', /--volume-directory does not apply.* below a --mount/],
  ['up --mount ~:/src --mount ~/troupe:/src/a:ro --backup-directory /src/a/b', /cannot write to \/src\/a\/b/],
  ['up --docker-arg=secret', /^error: invalid --docker-arg: give one option(?!.*secret)/],
  ['up --docker-arg=--', /give one option/],
  ['up --docker-arg=--name=secret', /needs its own setting of --name\n/],
  ['up --docker-arg --network --docker-arg host', /the node needs a network of its own/],
  ...[
    ...['--volume=/x', '-v/x', '-iv/x', '-v --docker-arg /x', '--volume=/x:ro', '--volume=:/x'],
    ...['--mount=type=volume,target=/x', '--mount=dst=/x', '--mount=Type=volume,src=,dst=/x'],
  ].map((option): [string, RegExp] => [
    `up --docker-arg=${option}`,
    /each start would erase an anonymous volume: .*--volume=NAME:PATH, or use --mount LOCAL:PATH/,
  ]),
  ['restore ~/absent --docker --cluster new', /cannot read ~\/absent/],
])('%s is refused before the engine is used', async (line, error) => {
  expect(await attempt(line)).toMatch(error);
});

test.each([
  ...['--volume=data:/x', '-v/srv:/x:ro', '--mount=src=data,dst=/x', '--mount=type=tmpfs,dst=/x'],
  ...['--mount=type=volume,"source=data",target=/x', '--volume-driver=local'],
])('--docker-arg=%s is accepted', async (option) => {
  expect(await attempt(`up --docker-arg=${option}`)).toBe('container');
});

test('if down cannot build the image, its error ends with the command that needs none', async () => {
  write(
    'offline/docker',
    `#!/bin/sh
    case "$1 $2" in
      version*) ;;
      'volume inspect') echo '[{"Labels":{"dev.troupe.owner":"troupe-dev-1"}}]' ;;
      *inspect) echo 'no such object' >&2; exit 1 ;;
      *) echo 'no network' >&2; exit 1 ;;
    esac`,
  );
  expect(await attempt('down --yes', join(home, 'offline'))).toMatch(
    /error: the image could not be built.*\n"troupe down --volumes" works offline, but also erases .*\n$/s,
  );
});

test.each([
  [undefined, /there is no docker or podman command on the PATH/],
  ['permission denied while trying to connect', /no access to Docker. Join the group "docker"/],
  ['Cannot connect to the Docker daemon', /Cannot connect to the Docker daemon\nDocker is not running/],
])(
  'without a working engine (%s), the error names the simulated runtime, and nothing is created',
  async (text, error) => {
    if (text) write('bin/docker', `#!/bin/sh\necho '${text}' >&2; exit 1`);
    const outcome = await attempt('up --docker --cluster new', text && join(home, 'bin'));
    expect(outcome).toMatch(error);
    expect(outcome).toContain('--runtime simulated');
    expect(readdirSync(join(home, 'troupe'))).toEqual(['dev']);
  },
);

test.each([
  ['kubeconfig', 'mine', /has files that Troupe would overwrite: kubeconfig/],
  ['up.json', '{"cluster":"dev","bridge":"b"}', /belongs to a cluster that does not run in Docker/],
  ['nats/trust.json', '{}', /has a store or volumes that a container cannot use/],
  [RECORD_FILE, '{"format":2}', /written by a later version/],
  [RECORD_FILE, '{"format":1,"cluster":"a","name":"a","image":"a","program":"rm"}', /cannot be read/],
  [RECORD_FILE, '', /cannot be read/],
])('a directory with %s is refused and unchanged: %s', async (name, text, error) => {
  rmSync(join(home, 'used'), { recursive: true, force: true });
  write(`used/${name}`, text);
  expect(await attempt('up --docker --directory ~/used')).toMatch(error);
  expect(readFileSync(join(home, 'used', name), 'utf8')).toBe(text);
});

describe('with --mount', () => {
  const directory = join(home, 'mounted');
  const mounts = [{ local: join(home, 'troupe'), path: '/data', isReadOnly: false }];
  const settings = (options: Record<string, unknown>) =>
    outerSettings({ directory, options } as DockerInvocation);
  beforeAll(() => {
    const saved = { mounts, mountedPaths: { backupDirectory: '/data/backups' }, engineArguments: ['--init'] };
    writeRecord(directory, { cluster: 'dev', program: 'docker', name: 'troupe-dev-2', image: 'a', ...saved });
  });

  test('each flag that names a path reaches the container if the path is below the mount', async () => {
    for (const [command, names] of Object.entries(MOUNTED_FLAGS))
      for (const name of command === 'up' ? [...names, ...COPIED_FLAGS.up!] : names) {
        const form = { up: 'up', keys: 'keys rotate encryption' }[command] ?? `${command} latest`;
        const line = `${form} --directory ~/mounted ${flagName(name)} /data/file`;
        expect([line, await attempt(line)]).toEqual([line, 'container']);
      }
  });

  test('a path may be that of the node or that of this computer', () => {
    const { mountedPaths } = settings({ volumeDirectory: join(home, 'troupe/a'), auditLogPath: '/data/b' });
    expect(mountedPaths).toEqual({
      backupDirectory: '/data/backups',
      volumeDirectory: '/data/a',
      auditLogPath: '/data/b',
    });
  });

  test('the flags are remembered until they are replaced or forgotten, but no path outlasts its mount', () => {
    expect(settings({})).toMatchObject({
      mounts,
      inherited: ['--backup-directory', '--mount', '--docker-arg'],
    });
    expect(settings({ dockerArg: ['-m', '1g', '--cpus=2'] }).engineArguments).toEqual(['-m=1g', '--cpus=2']);
    expect(() => settings({ mount: [`${home}:/other`] })).toThrow(
      '--backup-directory /data/backups is below no --mount',
    );
    expect(() => settings({ mount: [`${home}:/data:ro`] })).toThrow('cannot write to /data/backups');
    expect(settings({ forget: ['mount', 'dockerArg', 'backupDirectory'] })).toMatchObject({
      mounts: [],
      inherited: [],
    });
  });

  test('only the flags of the container and of its copied files need a new one', () => {
    const needed = (options: Record<string, unknown>) =>
      flagsForNewContainer(readRecord(directory)!, { ...settings(options), image: 'a' });
    write('policy.yaml', '');
    expect(needed({ backupDirectory: '/data/other', auditNats: true, dockerArg: ['--init'] })).toEqual([]);
    expect(
      needed({ publish: ['80'], forget: ['dockerArg'], auditPolicyFile: join(home, 'policy.yaml') }),
    ).toEqual(['--publish', '--docker-arg', '--audit-policy-file']);
  });

  test('new values name those that they replace, without a secret', () => {
    const engineArguments = [
      ...['--init', '--network=shop', '--memory=4g', '--env=TOKEN=secret', '-eKEY=secret', '--label=secret'],
      ...['--mount=src=a,dst=/a,volume-opt=password=secret', '--network=name=a,driver-opt=secret'],
    ];
    const publish = ['127.0.0.1:8080:30080/tcp', '127.0.0.1:81:81/tcp'];
    const record = { cluster: 'dev', program: 'docker', name: 'a', image: 'a' } as const;
    writeRecord(join(home, 'replaced'), { ...record, publish, mounts, engineArguments });
    const dropped = (options: Record<string, unknown>) =>
      outerSettings({ directory: join(home, 'replaced'), options } as DockerInvocation).dropped;
    expect(dropped({ forget: ['mount'] })).toEqual([]);
    expect(dropped({ publish: ['81'], mount: [`${home}:/src`], dockerArg: ['--memory', '4g'] })).toEqual([
      '--publish=127.0.0.1:8080:30080/tcp',
      `--mount=${home}/troupe:/data`,
      ...[
        ...['--init', '--network=shop', '--env=TOKEN=***', '-e=KEY=***', '--label=***'],
        ...['--mount=***', '--network=***'],
      ].map((option) => `--docker-arg=${option}`),
    ]);
  });

  test("a folder's name cannot add an option to the mount", () => {
    expect(mountFlag({ local: '/a,"b",target=/c', path: '/d', isReadOnly: true })).toBe(
      '--mount=type=bind,"source=/a,""b"",target=/c",target=/d,readonly',
    );
  });
});

test('only a cluster that has never run gets a default pool, and it keeps that', () => {
  const record = { cluster: 'dev', program: 'docker', name: 'troupe-dev-1', image: 'a' } as const;
  const ports = { nats: 1, api: 2 };
  const defaultPool = defaultPoolOf(record);
  expect(balancerPool(defaultPool!).size).toBe(254);
  expect(defaultPoolOf({ ...record, ports })).toBeUndefined();
  expect(defaultPoolOf({ ...record, ports, defaultPool })).toBe(defaultPool);
});

test('a published port is on loopback unless it names an address', () => {
  const port = fc.integer({ min: 1, max: 65_535 });
  const address = fc.oneof(
    fc.ipV4(),
    fc.ipV6().map((one) => `[${one}]`),
  );
  const property = fc.property(address, port, port, (host, local, inner) => {
    expect([`${inner}`, `${local}:${inner}/UDP`, `${host}:${local}:${inner}`].map(parsePublish)).toEqual([
      `127.0.0.1:${inner}:${inner}/tcp`,
      `127.0.0.1:${local}:${inner}/udp`,
      `${host}:${local}:${inner}/tcp`,
    ]);
  });
  fc.assert(property, { seed: 1 });
});
