// Every command and action with every shared flag: the flag is used, refused or warned about.
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import type { CommandRow } from '../../../cli/command.ts';
import { ACTIONS } from '../../../cli/command-line.ts';
import { run } from '../../../cli/run.ts';
import type { CliWorld, Session } from '../../../cli/session.ts';
import { FLAG_USES, rowName, type SharedFlag } from '../../../cli/shared-flags/uses.ts';
import { COMMANDS } from '../../../cli/table.ts';
import { saveContext } from '../../../daemon/context.ts';
import { tokenKubeconfig } from '../../../daemon/gateway/kubeconfig.ts';
import { serverPaths } from '../../../daemon/nats-server/index.ts';
import { type ClusterPlan, statePaths, writePlan } from '../../../daemon/state/state-directory.ts';
import { natsSeedOf } from '../../../daemon/user-context.ts';
import { newSeeds, userJwt, userKeysFromSeed } from '../../../messaging/nats/trust.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { Rig } from './rig.ts';

const home = mkdtempSync(join(tmpdir(), 'troupe-flags-'));
afterAll(() => rmSync(home, { recursive: true }));

beforeAll(async () => {
  for (const cluster of ['dev', 'stopped', 'lab']) {
    const paths = statePaths(join(home, 'troupe', cluster));
    mkdirSync(paths.nats, { recursive: true });
    writePlan(paths, { cluster, node: 'n1', bridge: 'b', privateServer: true } as ClusterPlan);
    writeFileSync(serverPaths(paths.nats).remembered, JSON.stringify({ port: 4301, host: '127.0.0.1' }));
    if (cluster !== 'stopped') await saveContext(paths.context, { cluster, server: 'nats://127.0.0.1:4301' });
  }
  await saveContext(join(home, 'copy.json'), { cluster: 'dev', server: 'nats://127.0.0.1:4301' });
  await saveContext(join(home, 'neighbour.json'), { cluster: 'prod', server: 'nats://127.0.0.1:4301' });
  await saveContext(join(home, 'other.json'), { cluster: 'dev', server: 'nats://127.0.0.1:4302' });
});

/** Uses the real parser and checks, and only records whether the command would act. `~` is the state's home. */
async function attempt(line: string, env: Record<string, string> = {}) {
  let hasActed = false;
  let text = '';
  const act = async (session: Session) => {
    hasActed = true;
    if (session.kubeconfig) text += 'uses the kubeconfig';
  };
  const rows = COMMANDS.filter(({ name }) => line.split(' ').includes(name)).map(
    (row): CommandRow => ({
      ...row,
      load: async () => ({ command: { ...(await row.load()).command, run: act } }),
    }),
  );
  const output = { isTty: false, write: (chunk: string) => (text += chunk) };
  const io = {
    stdout: output,
    stderr: output,
    env: { XDG_STATE_HOME: home, TROUPE_PASSWORD: 'secret', ...env },
    signal: new AbortController().signal,
  };
  const code = await run(
    line.replaceAll('~', home).split(' '),
    { io, clock: systemClock() } as unknown as CliWorld,
    rows,
  );
  if (!hasActed) return { outcome: code === 0 ? 'help' : 'refused', text };
  return { outcome: text === '' ? 'accepted' : 'warned', text };
}

const flagsUnder = (heading: string, help: string): string[] =>
  new RegExp(`^${heading}.*:\n(.+\n)+`, 'm').exec(help)?.[0].match(/(?<=^ {2}(-\w, )?)--[\w-]+/gm) ?? [];

/** Each form of a command, with its required arguments. */
async function formsOf({ name, load }: CommandRow): Promise<string[]> {
  const command = new Command(name);
  (await load()).command.declare(command);
  const operands = (one: Command) =>
    one.registeredArguments.filter(({ required }) => required).map(() => 'x');
  const actions =
    { ...ACTIONS, image: ['import', 'list', 'remove'], volume: ['snapshots', 'restore'] }[name] ?? [];
  return [
    operands(command),
    ...actions.map((action) => [action, ...operands(command).slice(1)]),
    ...command.commands.map((verb) => [verb.name(), ...operands(verb)]),
  ].map((words) => [name, ...words].join(' '));
}

/** The values name something other than the default cluster. */
const OTHER_TARGETS: Record<string, string> = {
  '--cluster': 'other',
  '--server': 'nats://ann:hunter2@127.0.0.1:4302',
  '--context': 'other',
  '--context-file': '~/other.json',
  '--js-domain': 'other',
  '--js-api-prefix': 'other',
  '--namespace': 'shop',
};
const DESTRUCTIVE =
  /\b(stop|down|restore|delete|erase|drain|remove|reset|revoke|rotate|retire|rollback|kill)\b/;
/** Nothing else on these command lines says how much they change. */
const OF_ALL_NAMESPACES = /^(stop|down|lab down|member reset|actor rollback)\b/;
/** With these arguments, the command uses every flag that it can. */
const WIDEST: Record<string, string> = {
  up: ` --server ${OTHER_TARGETS['--server']}`,
  'restore x': ' -n shop',
  facts: ' pod/web',
  'sim run': ' --from-cluster',
};

test.each(COMMANDS)('$name uses, refuses or warns about each shared flag', async (row) => {
  const shared = flagsUnder('Options', (await attempt('--help')).text).filter((flag) => flag !== '--help');
  expect(shared).toHaveLength(16);
  const accepted = new Set<string>();
  const forms = await formsOf(row);
  for (const form of forms) {
    const { uses } = FLAG_USES[rowName(row.name, form.split(' ')[1])]!;
    const listed = flagsUnder('Global Options', (await attempt(`${form} --help`)).text);
    for (const flag of shared) {
      const value = flag === '--tlsfirst' ? '' : ` ${OTHER_TARGETS[flag] ?? '5'}`;
      const line = `${form}${WIDEST[form] ?? ''} ${flag}${value}`;
      const { outcome, text } = await attempt(line);
      if (uses.includes(new Option(flag).attributeName() as SharedFlag)) {
        expect([line, outcome, listed.includes(flag)]).toEqual([line, 'accepted', true]);
        accepted.add(flag);
        continue;
      }
      expect([line, text]).toEqual([line, expect.stringContaining(`${flag} does not apply`)]);
      expect(text).not.toContain('hunter2');
      if (flag === '--namespace' && !form.startsWith('sim nats'))
        expect([line, outcome]).toEqual([line, OF_ALL_NAMESPACES.test(form) ? 'refused' : 'warned']);
      else if (DESTRUCTIVE.test(form) && flag in OTHER_TARGETS)
        expect([line, outcome]).toEqual([line, 'refused']);
      if (flag === '--request-timeout' && !form.startsWith('sim nats'))
        expect([line, outcome]).toEqual([line, 'warned']);
    }
  }
  const { text: help } = await attempt(`${row.name} --help`);
  expect(flagsUnder('Global Options', help).sort()).toEqual([...accepted].sort());
  const rows: string[] = help.match(/(?<=^ {2}(-\w, )?)--[\w-]+/gm) ?? [];
  expect(shared.filter((flag) => rows.includes(flag) && !accepted.has(flag))).toEqual([]);
  const declared = Object.keys(FLAG_USES).filter((name) => name.startsWith(`${row.name} `));
  expect(declared.filter((name) => !forms.some((form) => form.startsWith(name)))).toEqual([]);
});

test.each([
  ['-n shop down', 'refused'],
  ['down -n default', 'refused'],
  ['down --server localhost:4301', 'accepted'],
  ['down --server tls://ann:secret@127.0.0.1:4301', 'accepted'],
  ['down --context-file ~/copy.json', 'accepted'],
  ['down --context-file ~/neighbour.json', 'refused'],
  ['down --context-file ~/troupe/stopped/context.json', 'refused'],
  ['down --cluster stopped --context-file ~/troupe/stopped/context.json', 'accepted'],
  ['down --cluster stopped --server nats://127.0.0.1:4301', 'accepted'],
  ['down --cluster dev --directory ~/troupe/dev', 'accepted'],
  ['down --cluster prod --directory ~/troupe/dev', 'refused'],
  ['down --cluster absent --server nats://127.0.0.1:4302', 'warned'],
  ['restore x --cluster prod --directory ~/troupe/dev', 'refused'],
  ['restore x --cluster prod --directory ~/new', 'accepted'],
  ['restore x --js-domain other', 'refused'],
  ['restore x --js-domain other --server x', 'accepted'],
  ['restore x --creds x', 'warned'],
  ['keys rotate all --cluster prod --context-file ~/copy.json', 'refused'],
  ['keys list --cluster prod --context-file ~/copy.json', 'warned'],
  ['token delete x --context-file ~/other.json --server 127.0.0.1:4302', 'accepted'],
  ['lab down --cluster lab', 'accepted'],
  ['delete pods --all -A -n shop', 'warned'],
  ['actor erase orders --all -A -n shop', 'warned'],
  ['get pods -A -n shop', 'warned'],
  ['backup x -n shop', 'warned'],
  ['backup verify x --server x', 'warned'],
  ['facts pods -n shop', 'warned'],
  ['up --user ann', 'warned'],
  ['sim run --server x', 'warned'],
  ['host --name h --directory ~/troupe/dev --context-file ~/copy.json', 'accepted'],
  ['node --name n --directory ~/troupe/dev --context-file ~/copy.json --server x', 'accepted'],
])('%s is %s', async (line, outcome) => {
  const text = outcome === 'accepted' ? '' : expect.stringContaining('does not apply');
  expect(await attempt(line)).toEqual({ outcome, text });
});

test('a variable is not checked', async () => {
  const env = { TROUPE_SERVER: 'nats://127.0.0.1:4302', TROUPE_CLUSTER: 'prod', NATS_CONTEXT: 'other' };
  expect(await attempt('down --directory ~/troupe/dev', env)).toEqual({ outcome: 'accepted', text: '' });
});

test('a namespace does not let a command erase what is outside it', async () => {
  const rig = await Rig.start();
  try {
    expect((await rig.run('down -n shop --yes', { env: { XDG_STATE_HOME: home } })).code).toBe(1);
    expect(existsSync(join(home, 'troupe/dev/context.json'))).toBe(true);
    const err = expect.stringContaining('nodes, which are cluster-scoped');
    expect(await rig.run('delete nodes --all -n shop')).toEqual({ code: 1, out: '', err });
    expect(await rig.run('delete node n1 -n shop --wait=false')).toMatchObject({ code: 0, err });
  } finally {
    await rig.stop();
  }
});

test('warns about a flag that is given twice with different values, without showing them', async () => {
  expect(await attempt('-n a restore file -n b')).toEqual({
    outcome: 'warned',
    text: 'Warning: --namespace is given more than once. Only its last value is used\n',
  });
  expect((await attempt('-n a get pods -n a')).outcome).toBe('accepted');
});

describe("on a computer with only a user's kubeconfig", () => {
  const laptop = { XDG_STATE_HOME: join(home, 'laptop'), KUBECONFIG: join(home, 'alice.yaml') };
  const NOTICE = "needs the administrator on the cluster's machine";
  /** These start something here, or use no cluster. */
  const INDEPENDENT = /^(up|init|demo|completion|lab|sim|(host|node) join|nats (create|renew|x))\b/;

  beforeAll(async () => {
    const token = 'troupe_0123456789ab_secret';
    const { publicKey } = userKeysFromSeed(natsSeedOf(token), '');
    const permissions = { publish: [], subscribe: ['_INBOX_troupe-user_0123456789ab.>'] };
    const jwt = await userJwt(newSeeds(), { name: 'alice', publicKey, permissions });
    const nats = { cluster: 'dev', server: 'tls://127.0.0.1:4302', jwt };
    const cluster = { name: 'troupe-dev', cluster: { server: 'https://127.0.0.1:6443' } };
    writeFileSync(laptop.KUBECONFIG, tokenKubeconfig(cluster, { username: 'alice', token, nats }));
  });

  test.each(COMMANDS.filter(({ name }) => name !== 'doctor'))(
    '$name uses it, or names the administrator',
    async (row) => {
      for (const form of await formsOf(row)) {
        const { outcome, text } = await attempt(form, laptop);
        if (INDEPENDENT.test(form)) expect([form, outcome]).toEqual([form, 'accepted']);
        else if (text !== 'uses the kubeconfig') {
          const expected = /^(stop|down|restore)\b/.test(form) ? 'warned' : 'refused';
          expect([form, outcome, text]).toEqual([form, expected, expect.stringContaining(NOTICE)]);
          expect(text).not.toContain('troupe up');
        }
      }
    },
  );

  test('doctor checks the computer, and names the administrator for the cluster', async () => {
    const rig = await Rig.start();
    const { out } = await rig
      .run('doctor', { env: { ...laptop, TROUPE_SERVER: '' } })
      .finally(() => rig.stop());
    expect(out).toMatch(new RegExp(`context +none: .*${NOTICE}.*alice.yaml`));
  }, 60_000);

  test.each<[string, Record<string, string>?]>([
    ['member list', { XDG_STATE_HOME: home }],
    ['member list --directory ~/troupe/dev'],
    ['credential list --context-file ~/copy.json'],
    ['backup verify x'],
    ['backup x', { NATS_URL: 'nats://127.0.0.1:4302' }],
    ['node --token x'],
    ['host', { TROUPE_TOKEN: 'x' }],
  ])('%s with %j has something else to act on', async (...[line, env]) => {
    expect(await attempt(line, { ...laptop, ...env })).toEqual({ outcome: 'accepted', text: '' });
  });
});
