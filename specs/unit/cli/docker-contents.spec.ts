// What the image and the container of a cluster in Docker get from this computer, and the advice that comes back.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { text as textOf } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { parse } from 'yaml';
import { adviceForDocker } from '../../../cli/docker/advice.ts';
import { buildContext, installedModules } from '../../../cli/docker/build-context.ts';
import type { DockerCluster } from '../../../cli/docker/cluster.ts';
import type { Engine, Streams } from '../../../cli/docker/engine.ts';
import { REFUSED_FLAGS } from '../../../cli/docker/flags.ts';
import { ensureImage } from '../../../cli/docker/image.ts';
import { moveFilesToVolume } from '../../../cli/docker/node-root.ts';
import { ROUTES } from '../../../cli/docker/routes.ts';
import { innerFile, settingsFiles, withOriginalPaths } from '../../../cli/docker/settings-files.ts';
import type { OwnPackage } from '../../../cli/init/own-package.ts';
import { flagName } from '../../../cli/up/remembered-flags.ts';
import { isClusterFile } from '../../../daemon/state/state-files.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { findSites, sitesIn, wordsOf } from '../../support/advice/sites.ts';
import { isIn } from '../../support/advice/table.ts';

let home: string;
let logged: string[];
const progress = { log: (line: string) => logged.push(line), step: () => ({ update() {}, done() {} }) };
beforeEach(() => {
  home = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-contents-')));
  logged = [];
});
afterEach(() => rmSync(home, { recursive: true }));

function write(path: string, text: string): string {
  mkdirSync(dirname(join(home, path)), { recursive: true });
  writeFileSync(join(home, path), text);
  return join(home, path);
}

describe('the image', () => {
  /** Each exports its name and version, with what its dependencies export. */
  const MODULES: Record<string, string[]> = {
    troupe: ['@s/a', 'b', 'peer'],
    '@s/a@1': ['b'],
    'b@1': [],
    'b@2': ['peer'],
    'peer@1': [],
    'native@1': [],
  };
  const LAYOUTS = {
    global: {
      troupe: 'lib/troupe',
      '@s/a@1': 'lib/troupe/node_modules/@s/a',
      'b@1': 'lib/troupe/node_modules/b',
      'b@2': 'lib/troupe/node_modules/@s/a/node_modules/b',
      'peer@1': 'lib/troupe/node_modules/peer',
    },
    hoisted: {
      troupe: 'node_modules/troupe',
      '@s/a@1': 'node_modules/@s/a',
      'b@1': 'node_modules/troupe/node_modules/b',
      'b@2': 'node_modules/b',
      'peer@1': 'node_modules/peer',
      'native@1': 'node_modules/native',
    },
  };

  function install(paths: Record<string, string>): string {
    for (const [id, path] of Object.entries(paths)) {
      const names = MODULES[id]!;
      const dependencies = Object.fromEntries(names.filter((one) => one !== 'peer').map((one) => [one, '*']));
      const peerDependencies = { native: '*', ...(names.includes('peer') && { peer: '*' }) };
      const peerDependenciesMeta = { native: { optional: true } };
      write(
        `${path}/package.json`,
        JSON.stringify({ id, dependencies, peerDependencies, peerDependenciesMeta }),
      );
      write(
        `${path}/index.js`,
        `module.exports = '${id}(' + [${names.map((one) => `require('${one}')`)}] + ')'`,
      );
    }
    write(`${paths.troupe}/.dockerignore`, '*\n!package.json\n!index.js\n');
    write(`${paths.troupe}/Dockerfile`, '');
    write(`${paths.troupe}/.npmrc`, 'secret');
    return join(home, paths.troupe!);
  }

  function installWithLinks(): string {
    const nameOf = (id: string) => id.replace(/@\d$/, '');
    const pathOf = (id: string) => `store/${id.replace('/', '+')}/node_modules/${nameOf(id)}`;
    install(Object.fromEntries(Object.keys(MODULES).map((id) => [id, pathOf(id)])));
    const used = {
      troupe: ['@s/a@1', 'b@1', 'peer@1'],
      '@s+a@1': ['b@2'],
      'b@2': ['peer@1'],
      '..': ['troupe'],
    };
    for (const [user, ids] of Object.entries(used))
      for (const id of ids) {
        const link = join(home, 'store', user, 'node_modules', nameOf(id));
        mkdirSync(dirname(link), { recursive: true });
        symlinkSync(join(home, pathOf(id)), link);
      }
    return join(home, 'node_modules/troupe');
  }

  test.each([
    ['global', () => install(LAYOUTS.global)],
    ['hoisted', () => install(LAYOUTS.hoisted)],
    ['pnpm', installWithLinks],
  ])('has the versions of a %s installation, and nothing else', async (_layout, prepare) => {
    const root = prepare();
    const input = await buildContext(root, installedModules(root));
    rmSync(home, { recursive: true });
    mkdirSync(home);
    expect(execFileSync('tar', ['-xv'], { cwd: home, input }).toString()).not.toMatch(/native|npmrc/);
    expect(execFileSync(process.execPath, ['-p', 'require(".")'], { cwd: home }).toString()).toBe(
      'troupe(@s/a@1(b@2(peer@1())),b@1(),peer@1())\n',
    );
  });

  const ensure = (root: string, engine: Partial<Record<keyof Engine, unknown>>, clock = new ManualClock()) =>
    ensureImage(engine as Engine, { clock, progress, signal: new AbortController().signal }, {
      root,
      version: '1.0.0',
    } as OwnPackage);

  test('has another name after an update of a module, and needs every dependency', async () => {
    const root = install(LAYOUTS.hoisted);
    const engine = { inspect: async () => ({}) };
    const before = await ensure(root, engine);
    write('node_modules/b/package.json', '{"version":"2.1.0"}');
    expect(await ensure(root, engine)).not.toBe(before);
    rmSync(join(home, 'node_modules/@s'), { recursive: true });
    await expect(ensure(root, engine)).rejects.toThrow('the module @s/a is not installed');
  });

  test('a build that stalls shows its step and last output once, without a password', async () => {
    const clock = new ManualClock();
    const output = new PassThrough();
    const started = once(output, 'started');
    const stream = async (_args: string[], { stderr }: Streams) => {
      output.emit('started');
      await stderr(output);
      return 1;
    };
    const built = ensure(install(LAYOUTS.global), { inspect: async () => undefined, stream }, clock);
    await started;
    await clock.advance(20_000);
    output.write('#7 [dependencies 2/4] RUN apt-get update\n#7 0.4 Connecting to http://ada:pw@proxy:3128\n');
    await setImmediate();
    await clock.advance(20_000);
    expect(logged).toHaveLength(1);
    await clock.advance(200_000);
    expect(logged.slice(1)).toEqual([
      expect.stringMatching(
        /no output for 30 s .*step 2\/4: RUN apt-get update\n.*to http:\/\/proxy:3128\n/s,
      ),
    ]);
    output.end();
    await expect(built).rejects.toThrow('the image could not be built');
  });
});

describe('the container', () => {
  const PEM = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
  function copies(files: Record<string, string>, env = {}) {
    const { contents, variables } = settingsFiles(files, env, progress);
    return { read: (path: string) => contents.get(path)?.toString(), paths: [...contents.keys()], variables };
  }

  test.each([
    [
      'a block',
      'configs:\n  a:\n    tls:\n      ca_file: ~/ca\n      cert_file: "tls/cert"\n      key_file: ../key\n',
    ],
    [
      'an anchor',
      'configs:\n  b: &b { tls: { ca_file: ~/ca, cert_file: tls/cert, key_file: ../key } }\n  a: *b\n',
    ],
  ])('gets the files that registries.yaml names in %s', (_form, text) => {
    for (const path of ['ca', 'etc/tls/cert', 'key']) write(path, path);
    const privateRegistry = write('etc/registries.yaml', text.replace('~', home));
    const { read, paths } = copies({ privateRegistry });
    const named = Object.values<string>(parse(read(innerFile('privateRegistry'))!).configs.a.tls);
    expect(named.map(read)).toEqual(['ca', 'etc/tls/cert', 'key']);
    expect(paths.filter((path) => !path.startsWith('/etc/troupe/'))).toEqual([]);
    expect(withOriginalPaths(`${paths[0]}:4: names ${named[0]}`, { privateRegistry })).toBe(
      `${privateRegistry}:4: names ${home}/ca`,
    );
  });

  test.each([
    '# comment\nconfigs: { a: { tls: { ca_file: /var/lib/troupe/only-there.crt } } }\n',
    'configs: { a: { tls: { ca_file: ca, ca_file: ca } } }\n',
    'configs: [\n',
    '',
  ])('gets %j unchanged, and checks it itself', (text) => {
    write('ca', '');
    const { read, paths } = copies({ privateRegistry: write('registries.yaml', text) });
    expect(paths.map(read)).toEqual([text]);
  });

  test('is not created if a named file cannot be read', () => {
    const privateRegistry = write('registries.yaml', `configs: { a: { tls: { key_file: ${home} } } }`);
    expect(() => copies({ privateRegistry })).toThrow(`cannot read ${home}: it is not a regular file`);
  });

  test("gets the files that containerd's configuration names, but no program", () => {
    const text = `[a]\nbase_runtime_spec = '${write('spec', '{}')}'\nBinaryName = "${write('runc', '')}"\n`;
    const { read, paths } = copies({ containerdConfig: write('config.toml', text) });
    expect(paths.map(read)).toEqual([text.replace(/'.*'/, `"${paths[1]}"`), '{}']);
  });

  test('gets the files that variables name, and only the certificates of NODE_EXTRA_CA_CERTS', () => {
    const env = {
      OTEL_EXPORTER_OTLP_HEADERS: 'secret',
      OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY: write('key', 'key'),
      NODE_EXTRA_CA_CERTS: write('bundle', `${PEM}${PEM.replaceAll('CERTIFICATE', 'PRIVATE KEY')}${PEM}`),
    };
    const { read, paths, variables } = copies({}, env);
    expect(paths.map(read)).toEqual(['key', PEM + PEM]);
    expect(variables).toEqual([
      '--env=OTEL_EXPORTER_OTLP_HEADERS',
      `--env=OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY=${paths[0]}`,
      `--env=NODE_EXTRA_CA_CERTS=${paths[1]}`,
    ]);
    expect(copies({}, { NODE_EXTRA_CA_CERTS: `${home}/absent` }).variables).toEqual([]);
    expect(logged).toEqual([expect.stringContaining('NODE_EXTRA_CA_CERTS is ignored')]);
  });
});

test("without an image, down tells the cluster's files from those that it keeps", () => {
  const erased = [
    'up.json',
    'nats/jetstream/a/b',
    'node/persistent/a/b',
    'node/agent/pods/a',
    'replaced-stores/a',
  ];
  const kept = ['backups/a.backup', 'notes', 'nats/notes', 'node/agent/seccomp/a.json', '../up.json'];
  expect([...erased, ...kept].filter(isClusterFile)).toEqual(erased);
});

describe('advice from the container', () => {
  const record = { cluster: 'dev', program: 'docker', name: 'c', image: 'i' } as const;
  const shown = (text: string) => adviceForDocker(text, record, '');

  test.each([
    ['ip link delete a', 'docker exec c ip link delete a'],
    [
      'nft insert a && iptables-legacy -I b',
      'docker exec c nft insert a && docker exec c iptables-legacy -I b',
    ],
    ['kill -KILL 7; the node restarts it', 'docker exec c kill -KILL 7; the node restarts it'],
    [
      'modprobe br_netfilter',
      'modprobe br_netfilter on the machine that runs docker, and then troupe stop; troupe up --detach',
    ],
    [
      'see /var/lib/troupe/up.log for errors',
      'see /var/lib/troupe/up.log (copy it here with: docker cp c:/var/lib/troupe/up.log .) for errors',
    ],
    ['free some space', 'free some space'],
  ])('says where to follow "%s"', (cure, result) => {
    expect(shown(`WARNING  a  found - fix: ${cure}`)).toBe(`WARNING  a  found - fix: ${result}`);
    expect(JSON.parse(shown(JSON.stringify({ cure }, null, 2)))).toEqual({ cure: result });
  });

  const NOT_PRINTED = [
    // These need several members, or a command that is itself refused.
    ...['cli/members/', 'daemon/members/', 'cli/commands/member.ts', 'cli/commands/token.ts'],
    ...['cli/doctor/quorum-check.ts', 'cli/up/summary.ts: member list', 'cli/up/summary.ts: up --systemd'],
    ...['daemon/ready.ts: member list', 'daemon/store/maintenance.ts: member reset'],
    'daemon/rotation/keyring-rotation.ts: member remove ‹member›',
    // The flag works below a --mount, which the advice adds.
    'cli/docker/advice.ts: up --encryption-key-file FILE',
    'daemon/rotation/store-key-rotation.ts: up --encryption-key-file FILE',
    // The command in a container is of the same release as its supervisor.
    'daemon/supervision/plan-request.ts: stop --keep-containers',
    // The image has these programs.
    'drivers/storage/real-snapshots/restic.ts: doctor --fix',
    'messaging/nats-server/install-advice.ts: doctor --fix',
  ];

  test('[long] names no command or flag that is refused', () => {
    const isRefused = (command: string) => {
      const [name = '', ...args] = wordsOf(command.replace(/‹\w+›/g, ''));
      const route = ROUTES[name]?.({ args, options: {}, globals: {}, env: {} } as never) ?? 'outside';
      const flags = Object.keys(REFUSED_FLAGS[name] ?? {}).map(flagName);
      return (route !== 'outside' && 'remedy' in route) || flags.some((flag) => args.includes(flag));
    };
    const refused = findSites()
      .filter(({ sort, command }) => sort === 'advice' && isRefused(command))
      .filter(({ before, command, after }) =>
        sitesIn('a.ts', JSON.stringify(shown(before + command + after))).some((one) =>
          isRefused(one.command),
        ),
      );
    expect(refused.map(({ id }) => id).filter((id) => !isIn(NOT_PRINTED, id))).toEqual([]);
  });
});

describe("the files in a container's own layer", () => {
  /** Resolves to the lines that name what is saved, given the output of `docker diff`. */
  async function saved(...changes: string[]): Promise<string[]> {
    let lines = '';
    const engine = {
      inspect: async () => ({ Mounts: [{ Destination: '/var/lib/troupe' }, { Destination: '/srv/db' }] }),
      async call([command]: string[], { stdout, input }: Partial<Streams> = {}) {
        if (command === 'diff') await stdout!(Readable.from([changes.join('\n')]));
        if (command === 'run') lines = await textOf(input as Readable);
      },
    };
    const cluster = { engine, options: { progress }, containerFlags: () => [], removeContainer() {} };
    await moveFilesToVolume(cluster as unknown as DockerCluster);
    return lines.match(/.+/g) ?? [];
  }

  test('mount points are no data', async () => {
    expect(await saved('C /srv', 'A /srv/db', 'C /var', 'C /var/lib', 'A /var/lib/troupe')).toEqual([]);
  });

  test('hostPath data that a mount hides is saved', async () => {
    expect(await saved('C /srv', 'A /srv/db', 'A /srv/db/rows')).toEqual([
      'S/srv',
      'S/srv/db',
      'R/srv/db/rows',
    ]);
  });
});
