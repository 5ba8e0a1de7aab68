// The installed command: the pages on local stores, which store a command chooses, and what `troupe init` keeps.
import * as fs from 'node:fs';
import { join, resolve } from 'node:path';
import { findServer } from '../../messaging/nats-server/binary.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';
import { serversOf, startJob, untilStopped } from '../support/local-store.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const read = (page: string) => fs.readFileSync(resolve(import.meta.dirname, '../../docs', page), 'utf8');
const MOVE = read('guides/first-actor.md').split('## Move to a real deployment')[1]!;
const blocks = (language: string, page: string = read('reference/local-store.md')) =>
  [...page.matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 'gs'))].map(([, text]) => text!);

let installed: InstalledPackage;
jest.setTimeout(240_000);
beforeAll(async () => {
  installed = await installPackage();
  fs.writeFileSync(at('visit.mjs'), blocks('js')[0]!);
}, INSTALL_TIMEOUT_MS);
afterAll(async () => {
  await untilStopped(installed.directory);
  await installed.remove();
});

const at = (path: string) => join(installed.directory, path);
const argsOf = (commands = '') => [
  '-ec',
  `unset NATS_URL NATS_CONTEXT; export XDG_STATE_HOME=${at('../state')} PATH=${at('node_modules/.bin')}:"$PATH"
  ${commands.replaceAll('npx troupe', 'troupe')}`,
];
const shell = (commands?: string) => installed.run('sh', ...argsOf(commands));
const background = (command?: string) => startJob('sh', argsOf(command), { cwd: installed.directory });

describe('a local store', () => {
  const [twice, stay, second, get, toCluster] = blocks('sh');
  const [backup, toServers] = blocks('sh', MOVE.replace('npm start', 'node visit.mjs'));

  test('is shared by processes, commands and the dashboard', async () => {
    const printed = [await shell(twice)];
    await using job = background(stay);
    await job.line();
    expect([...printed, await shell(second), await shell(get)]).toEqual(blocks('text'));
    expect(await shell('cd node_modules; troupe actor send page/other visit')).toContain('handled visit');
    expect(await shell(`cd /; troupe get pages --context-file ${at('data')}`)).toContain('other');
    await expect(shell(`${backup}troupe restore actors.backup --directory data`)).rejects.toThrow(
      'stop it first',
    );
    await using dashboard = background('troupe dashboard');
    expect((await fetch(await dashboard.line())).status).toBe(200);
    await job.signal('SIGINT');
    expect(serversOf(at('data'))).toHaveLength(1);
  });

  test('is checked without a program, and other commands ask for one', async () => {
    const { checks } = JSON.parse(await shell('troupe doctor -o json'));
    expect(checks.map(({ name }: any) => name)).toEqual(
      expect.arrayContaining(['local store', 'durability']),
    );
    await expect(shell('troupe get pages --request-timeout 2s')).rejects.toThrow(
      'No program serves the actors',
    );
    expect(serversOf(at('data'))).toEqual([]);
  });

  test('ends a command that is interrupted while the server starts', async () => {
    const script = `#!/bin/sh\n[ "$1" != --version ] || kill -INT $PPID\nexec '${findServer(process.env)}' "$@"`;
    fs.writeFileSync(at('interrupting'), script, { mode: 0o755 });
    await using job = background('NATS_SERVER=./interrupting troupe delete pages --all');
    expect([await job.closed, job.stderr(), serversOf(at('data'))]).toEqual([[130, null], '', []]);
  });

  test('is not chosen in place of anything else', async () => {
    const url = `nats://127.0.0.1:${await freePort('127.0.0.1')}`;
    for (const command of [`NATS_URL=${url} troupe`, `TROUPE_SERVER=${url} troupe`, `troupe --server ${url}`])
      await expect(shell(`${command} get pages`)).rejects.toThrow(`at ${url} failed`);
    await expect(shell('troupe get pages --cluster prod')).rejects.toThrow('cluster "prod" failed');
    await expect(shell('cp -a data copy; trap "rm -r copy" EXIT; troupe get pages')).rejects.toThrow(
      'pass one to',
    );
  });

  test('moves to NATS servers, and back to an earlier state', async () => {
    await using server = await userNats(JETSTREAM);
    await shell(backup);
    expect(await shell(toServers!.replaceAll('nats://127.0.0.1:4222', server.url))).toMatch(/\n5\n$/);
    expect(await shell(`troupe doctor --server ${server.url} || true`)).toContain(`reached at ${server.url}`);
    expect(await shell(`${second}troupe restore actors.backup --directory data --yes; ${second}`)).toMatch(
      /^5\n.*\n5\n$/s,
    );
    const said = await shell('troupe restore actors.backup --directory data --yes 2>&1');
    expect(await shell(`${/^ {2}troupe restore .*/m.exec(said)![0]} --yes; ${second}`)).toMatch(/\n6\n$/);
    await shell(`troupe restore actors.backup --directory data --yes; ${second}`);
  });

  test('moves to a cluster, which accepts the manifest of init', async () => {
    await expect(shell('troupe up --detach --runtime simulated --directory data')).rejects.toThrow(
      'holds the local store',
    );
    await using _cluster = { [Symbol.asyncDispose]: async () => void (await shell('troupe stop')) };
    await shell(toCluster!.replace('--detach', '--detach --runtime simulated'));
    const { server, creds } = JSON.parse(fs.readFileSync(at('../state/troupe/dev/context.json'), 'utf8'));
    fs.writeFileSync(
      at('moved.mjs'),
      blocks('js')[0]!.replace('process.env.NATS_URL', JSON.stringify({ servers: server, creds })),
    );
    expect(await shell('node moved.mjs')).toBe('5\n');
    const applied = await shell('troupe apply -f node_modules/troupe/examples/starter/manifest.yaml 2>&1');
    expect(applied).toMatch(/^(\S+\/counter created\n){3}$/);
    await expect(
      shell('troupe backup all.backup; troupe restore all.backup --directory data'),
    ).rejects.toThrow('a local store cannot run');
  });
});

describe('init', () => {
  test('gives a new directory the package that ran it', async () => {
    expect(await shell('troupe init "../my app"')).toContain("cd '../my app'");
    await shell(`cd "../my app"; npm install --prefer-offline --no-audit; npm run build
      diff -r -x .compile-cache node_modules/troupe ${at('node_modules/troupe')}`);
    expect(await shell('troupe init "../my app"')).not.toMatch(/created|added/);
  });

  test('keeps a README and every value of package.json', async () => {
    const mine = {
      name: 'mine',
      type: 'commonjs',
      scripts: { start: 'mine' },
      dependencies: { typescript: '5' },
    };
    const printed = await shell(
      `mkdir ../mine; cd ../mine; echo mine >README.md; echo '${JSON.stringify(mine)}' >package.json; troupe init`,
    );
    expect(printed).toContain('  npx tsc && node dist/server.mjs\n');
    const json = JSON.parse(await shell('cat ../mine/package.json'));
    expect(json).toMatchObject(mine);
    expect([Object.keys(json.devDependencies), await shell('cat ../mine/README.md')]).toEqual([
      ['@types/node'],
      'mine\n',
    ]);
  });

  test.each([
    ['echo {} >tsconfig.json', 'exist: tsconfig.json'],
    ['touch src', 'exist: src'],
    ['ln -s missing package.json', 'exist: package.json'],
    ['echo [ >package.json', 'is not valid'],
    [`echo '{"dependencies":{"troupe":"1"}}' >package.json`, 'is not installed there'],
  ])('writes nothing after %s', async (before, reason) => {
    const directory = fs.mkdtempSync(at('../taken-'));
    await expect(shell(`cd ${directory}; ${before}; troupe init`)).rejects.toThrow(reason);
    expect(fs.readdirSync(directory)).toHaveLength(1);
  });
});
