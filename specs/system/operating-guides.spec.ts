// Follows the guides to running actors: compiles their programs beside the tutorial's cart, and runs their commands.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { freePort } from '../../messaging/nats-server/process.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const TIMEOUT_MS = 180_000;

/** Returns a function that finds the first code block of a guide that contains a text. */
function blocksOf(guide: string) {
  const page = readFileSync(join(ROOT, 'docs/guides', `${guide}.md`), 'utf8');
  const blocks = [...page.matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code]) => code!);
  return (text: string) => {
    const block = blocks.find((code) => code.includes(text));
    if (!block) throw new Error(`${guide} has no code block with "${text}"`);
    return block;
  };
}

const production = blocksOf('production');
const deploys = blocksOf('deploys');
const failures = blocksOf('failures');
const history = blocksOf('history');
const many = blocksOf('many-actors');

/** The tutorial's cart, and its releases in the guide to deploys. */
function carts() {
  const cart = blocksOf('first-actor')('export const Cart');
  const refused = cart.replace(/\bopen\b/g, 'shopping');
  const machine = refused.replace(/^import .*troupe.*/m, '').split('export const Cart')[0];
  const kind = deploys('export const Cart');
  const total = (machine + deploys('renameField') + kind.replace('})],', '}), centsToTotal],')).replace(
    /(context\??: \{ |assign\(\{ |context\.)cents/g,
    '$1total',
  );
  return { cart, first: cart, refused, renamed: machine + kind, total };
}

const programs = () => ({
  ...carts(),
  service: production('createServer'),
  web: production('connectApp'),
  orders: failures('CARRIER'),
  repairs: ['CARRIER', 'app.failures', 'onError', 'onProgress'].map(failures).join(''),
  changes: history('app.history'),
  past: history('app.history') + history('asOf'),
  retention: history('historyRetention'),
  facts: history('app.facts'),
  tickets: ['selectableFields', 'limit:', 'expireAfter', '.until('].map(many).join(''),
  repeat: blocksOf('../guarantees')('requestId'),
});

let cwd: string;
let env: NodeJS.ProcessEnv;

function shell(commands: string): Promise<string> {
  const script = commands
    .replace(/^export .*/gm, '')
    .replaceAll('npx troupe', 'node node_modules/troupe/dist/bin/main.js');
  return new Promise((done, fail) => {
    execFile('sh', ['-ec', script], { cwd, env }, (error, stdout, stderr) =>
      error ? fail(new Error(stdout + stderr)) : done(stdout),
    );
  });
}

/** Resolves when the program has printed its first line. */
async function start(args: string[], variables = {}) {
  const child = spawn(process.execPath, args, { cwd, env: { ...env, ...variables } });
  const closed = once(child, 'close');
  const printed = { stdout: '', stderr: '' };
  child.stdout.on('data', (chunk) => (printed.stdout += chunk));
  child.stderr.on('data', (chunk) => (printed.stderr += chunk));
  await Promise.race([once(child.stdout, 'data'), closed]);
  if (child.exitCode !== null) throw new Error(printed.stderr);
  const stop = async () => {
    child.kill();
    await closed;
  };
  return { printed, stop, [Symbol.asyncDispose]: stop };
}

async function deploy(release: keyof ReturnType<typeof carts>) {
  await shell(`cp ${release}.mjs cart.mjs`);
  const port = await freePort('127.0.0.1');
  return { ...(await start(['service.mjs'], { PORT: port })), url: `http://127.0.0.1:${port}` };
}

async function useNewServer() {
  const nats = await userNats(JETSTREAM);
  env = { PATH: process.env.PATH, NATS_URL: nats.url, TROUPE_SERVER: nats.url };
  return nats;
}

const prints = (command: string, pattern: RegExp) =>
  until(
    `"${command}" prints ${pattern}`,
    async () => pattern.test(await shell(command)) || undefined,
    30_000,
  );

beforeAll(async () => {
  cwd = mkdtempSync(join(tmpdir(), 'troupe-guides-'));
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(ROOT, join(cwd, 'node_modules/troupe'));
  for (const name of ['xstate', '@types', 'typescript'])
    symlinkSync(join(ROOT, 'node_modules', name), join(cwd, 'node_modules', name));
  for (const [name, text] of Object.entries(programs())) writeFileSync(join(cwd, `${name}.mts`), text);
  const flags = '--strict --module nodenext --target es2022 --lib esnext --types node';
  await shell(`node node_modules/typescript/bin/tsc ${flags} *.mts`);
}, TIMEOUT_MS);

afterAll(() => rmSync(cwd, { recursive: true }));

test(
  'a cart survives a restore, two upgrades and a rollback',
  async () => {
    await using _lost = await useNewServer();
    await using first = await deploy('first');
    expect(await (await fetch(`${first.url}/readyz`)).text()).toBe('ok');
    expect(await (await fetch(`${first.url}/metrics`)).text()).toMatch(/^troupe_ready\S* 1/m);
    expect(await shell(production('send cart bob'))).toMatch(/bob +open/);
    await shell(production('troupe backup'));
    await first.stop();
    await using _nats = await useNewServer();
    await shell(production('troupe restore'));

    await expect(deploy('refused')).rejects.toThrow(deploys('TroupeError'));
    await using renamed = await deploy('renamed');
    expect(await shell(deploys('rollout status'))).toContain(deploys('is upgraded'));
    await using total = await deploy('total');
    await renamed.stop();
    await shell(deploys('rollout status'));
    const status = async () => JSON.parse(await shell('npx troupe get cart bob -o json')).status;
    expect(await status()).toEqual({ phase: 'shopping', context: { total: 1200 } });

    expect(await shell(deploys('actor rollback'))).toContain(deploys('is ready for'));
    await total.stop();
    await using _earlier = await deploy('renamed');
    expect(await status()).toEqual({ phase: 'shopping', context: { cents: 1200 } });
  },
  TIMEOUT_MS,
);

test(
  'failed orders are listed, retried, archived and edited',
  async () => {
    await using _nats = await useNewServer();
    await using faulty = await start(['orders.mjs']);
    await shell(failures('for id in'));
    await prints('npx troupe actor failures orders', /in ship \(3 actors\)/);
    await faulty.stop();
    await using _fixed = await start(['orders.mjs'], { CARRIER: 'post' });
    expect(await shell(failures('--dry-run'))).toContain(failures('3 retried'));
    await prints('npx troupe get orders', /(shipped.*){3}/s);
    expect(await shell(failures('--rate'))).toContain('3 actors: 3 handled the event');
    await shell(failures('actor pause'));
    await prints('npx troupe get order o1 -o yaml', /^(?=.*12 Mill Lane).*phase: shipped/s);
  },
  TIMEOUT_MS,
);

test(
  'a cart has history and stored facts until it is erased',
  async () => {
    await using _nats = await useNewServer();
    await using _service = await deploy('first');
    const [, created] = /^#(\d+).*1200 -> 1500/ms.exec(await shell(history('troupe history')))!;
    expect(await shell('node changes.mjs')).toContain('oldValue: 1200');
    expect(await shell(history('--as-of').replace(/30s|21/g, created!))).toContain('cents: 1200');

    await using live = await start(['facts.mjs']);
    await shell('npx troupe actor send cart eve checkOut');
    const factsOf = async ({ printed }: typeof live) => {
      await until('the cart is ordered', () => printed.stdout.includes('ordered\n') || undefined, 30_000);
      return printed.stdout.match(/^\d.*\n/gm)!;
    };
    const facts = await factsOf(live);
    expect(facts.join('').replace(/^\d+/gm, '')).toBe(history('transitioned').replace(/^\d+/gm, ''));
    await using resumed = await start(['facts.mjs', facts[0].split(' ')[0]!]);
    expect(await factsOf(resumed)).toEqual(facts.slice(1));

    await shell(history('actor erase'));
    await expect(shell('node changes.mjs')).rejects.toThrow("code: 'NOT_FOUND'");
  },
  TIMEOUT_MS,
);

test(
  'tickets are found by a field, and a repeated request is applied once',
  async () => {
    await using _nats = await useNewServer();
    expect(await shell('node tickets.mjs')).toBe("[ 't1', 't3' ]\nt1 ann\nt2 bob\nt3 ann\n");
    expect(await shell('node repeat.mjs')).toBe('500 cents in the cart\n'.repeat(2));
  },
  TIMEOUT_MS,
);
