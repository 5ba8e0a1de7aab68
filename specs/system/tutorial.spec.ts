// Follows the actors' tutorial in an empty directory: saves its files, runs its commands and compares their output.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';

const read = (page: string) => readFileSync(resolve(import.meta.dirname, '../../docs', page), 'utf8');
const TUTORIAL = read('guides/first-actor.md');
/** The code blocks in order, each with the file name that introduces it. */
const BLOCKS = [...TUTORIAL.matchAll(/(?:as `(\S+)`:\n\n)?```(\w+)\n(.*?)```/gs)].map(
  ([, file, language, text]) => ({ file, language, text: text! }),
);

let installed: InstalledPackage;
let directory: string;
let server: ChildProcess | undefined;
let port = '';
/** The `export` commands so far, since each block runs in a shell of its own. */
const exported: string[] = [];

beforeAll(async () => {
  installed = await installPackage();
  directory = join(installed.directory, '../tutorial');
  await mkdir(directory);
}, INSTALL_TIMEOUT_MS);

afterAll(async () => {
  if (server?.kill()) await once(server, 'exit');
  await installed?.remove();
});

function shell(commands: string): Promise<string> {
  const script = commands.replace(/\S+\.tgz/, installed.source).replace(':4222', `:${port}`);
  const settings = 'export npm_config_prefer_offline=true npm_config_audit=false; unset NATS_URL';
  const before = [`cd '${directory}'`, settings, ...exported];
  exported.push(...(script.match(/^export .*/gm) ?? []));
  return installed.run('sh', '-ec', [...before, script].join('\n'));
}

/** Runs the tutorial's command on a free port. */
async function startServer(command: string): Promise<void> {
  const [program, ...args] = command.trim().replace('4222', '-1').split(' ');
  const env = { PATH: `${process.env.PATH}:/usr/sbin` };
  server = spawn(process.env.NATS_SERVER ?? program!, args, { cwd: directory, env });
  let log = '';
  await new Promise((ready, fail) => {
    server!.on('error', fail).on('exit', () => fail(new Error(log)));
    server!.stderr!.on('data', (chunk) => {
      log += chunk;
      if (log.includes('Server is ready')) ready(undefined);
    });
  });
  port = /client connections on 127\.0\.0\.1:(\d+)/.exec(log)![1]!;
}

test('the tutorial has no word of Kubernetes', () => {
  const words = /\b(kube\w*|pods?|nodes|clusters?|namespaces?|manifests?|specs?|crds?|containers?|yaml)\b/gi;
  expect(TUTORIAL.match(words)).toBeNull();
});

test(
  'the commands print what the tutorial shows',
  async () => {
    let printed = '';
    for (const { file, language, text } of BLOCKS) {
      if (file) await writeFile(join(directory, file), text);
      else if (language === 'text') expect(printed).toBe(text);
      else if (text.startsWith('nats-server')) await startServer(text);
      else printed = await shell(text);
    }
    expect(printed).toBe("{ phase: 'ordered', context: { cents: 1500 } }\n");
  },
  INSTALL_TIMEOUT_MS,
);

test('it compiles with the settings of "tsc --init", and its declarations keep their types', async () => {
  const user = `import type { App } from 'troupe/actors';
    import { Cart } from './cart.js';
    declare const app: App;
    // @ts-expect-error
    await app.actor(Cart, 'ada').send({ type: 'checkout' });
    export const { cents } = (await app.actor(Cart, 'ada').get()).status.context;`;
  await shell('mkdir strict; cp cart.ts main.ts strict; cd strict; npx tsc --init; npx tsc --types node');
  await writeFile(join(directory, 'strict/user.ts'), user);
  const declared = await shell('cd strict; rm cart.ts; npx tsc --types node; cat user.d.ts; rm -r ../strict');
  expect(declared).toContain('cents: number');
});

test('the project has one copy of xstate', async () => {
  expect(await shell('find node_modules -type d -name xstate -path "*node_modules/xstate"')).toBe(
    'node_modules/xstate\n',
  );
});

test('the first example of the reference compiles and runs, and a misspelled event does not compile', async () => {
  const example = /```ts\n(.*?)```/s.exec(read('reference/kinds.md'))![1]!;
  const mistake = "// @ts-expect-error\nvoid (() => cart.send({ type: 'checkout' }));";
  await writeFile(join(directory, 'example.ts'), example + mistake);
  expect(await shell('npx tsc; node example.js')).toBe("{ phase: 'ordered', context: { cents: 1200 } }\n");
});

test.each(['troupe', 'troupe/actors', 'troupe/lab'])('%s refuses an xstate that differs', async (entry) => {
  const program = `const xstate = require('xstate');
    const { createMachine } = xstate;
    xstate.createMachine = (config) => Object.assign(createMachine(config), { options: undefined });
    require('${entry}');`;
  await writeFile(join(directory, 'other-xstate.cjs'), program);
  await expect(shell('node other-xstate.cjs')).rejects.toThrow(
    'TroupeError: Troupe cannot run on the installed xstate: it differs in options.maxIterations.',
  );
});
