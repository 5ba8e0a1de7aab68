// Follows the actors' tutorial in an empty directory: saves its files, runs its commands and compares their output.

import { readFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { freePort } from '../../messaging/nats-server/process.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';
import { startJob, untilStopped } from '../support/local-store.ts';

const read = (page: string) => readFileSync(resolve(import.meta.dirname, '../../docs', page), 'utf8');
const TUTORIAL = read('guides/first-actor.md');
/** local-store-commands.spec.ts runs the commands after this heading. */
const LOCAL_PART = TUTORIAL.split('## Move to a real deployment')[0]!;
/** The code blocks in order, each with the file name that introduces it. */
const BLOCKS = [...LOCAL_PART.matchAll(/(?:as `(\S+)`:\n\n)?```(\w+)\n(.*?)```/gs)].map(
  ([, file, language, text]) => ({ file, language, text: text! }),
);

let installed: InstalledPackage;
let directory: string;

beforeAll(async () => {
  installed = await installPackage();
  directory = join(installed.directory, '../tutorial');
  await mkdir(directory);
}, INSTALL_TIMEOUT_MS);

afterAll(async () => {
  await untilStopped(directory);
  await installed?.remove();
});

function shell(commands: string): Promise<string> {
  const script = commands.replace(/\S+\.tgz/, installed.source);
  const settings = 'export npm_config_prefer_offline=true npm_config_audit=false; unset NATS_URL';
  return installed.run('sh', '-ec', [`cd '${directory}'`, settings, script].join('\n'));
}

/** Runs `npm start`, calls the counter as the page does, and signals the process group. */
async function startAndClick(signal: NodeJS.Signals): Promise<unknown> {
  const env = {
    PATH: process.env.PATH,
    PORT: String(await freePort('127.0.0.1')),
    npm_config_update_notifier: 'false',
  };
  await using job = startJob('npm', ['start'], { cwd: directory, env });
  const [url] = /http\S+/.exec(await job.line(/http:/))!;
  expect(await (await fetch(url)).text()).toContain("from '/troupe.js'");
  expect(await (await fetch(`${url}troupe.js`)).text()).toMatch(/export \{[^}]*remoteActor/);
  expect((await fetch(`${url}readyz`)).status).toBe(200);
  const request = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"type":"increment"}',
  };
  const body = await (await fetch(`${url}actors/counters/clicks/ask`, request)).json();
  await job.signal(signal);
  return body;
}

test(
  'four commands give a counter that survives a restart',
  async () => {
    const { text } = BLOCKS[0]!;
    const commands = text.trim().split('\n');
    expect(commands.splice(3)).toEqual(['npm start']);
    await shell(commands.join('\n'));
    for (const [index, signal] of (['SIGINT', 'SIGKILL', 'SIGTERM'] as const).entries())
      expect(await startAndClick(signal)).toEqual({ reply: { output: index + 1 } });
  },
  INSTALL_TIMEOUT_MS,
);

test(
  "the project's test passes, and finds a counter that lacks its check",
  async () => {
    expect(await shell('npm test')).toMatch(/ pass 1\n/);
    await expect(shell("cd dist; sed -i 's/=== 0/=== -9/' counter.mjs; node --test")).rejects.toThrow(
      'always does not hold',
    );
  },
  INSTALL_TIMEOUT_MS,
);

test('the tutorial has no word of Kubernetes', () => {
  const words = /\b(kube\w*|pods?|nodes|clusters?|namespaces?|manifests?|specs?|crds?|containers?|yaml)\b/gi;
  expect(TUTORIAL.match(words)).toBeNull();
});

test(
  'the commands print what the tutorial shows',
  async () => {
    let printed = '';
    for (const { file, language, text } of BLOCKS.slice(1)) {
      if (file) await writeFile(join(directory, file), text);
      else if (language === 'text') expect(printed).toBe(text);
      else printed = await shell(text);
    }
    expect(printed).toBe("{ phase: 'ordered', context: { cents: 1500 } }\n");
  },
  INSTALL_TIMEOUT_MS,
);

test('it compiles with the settings of "tsc --init", and its declarations keep their types', async () => {
  const user = `import type { App } from 'troupe/actors';
    import { Cart } from './cart.mjs';
    declare const app: App;
    // @ts-expect-error
    await app.actor(Cart, 'ada').send({ type: 'checkout' });
    export const { cents } = (await app.actor(Cart, 'ada').get()).status.context;`;
  await shell(
    'mkdir strict; cp src/cart.mts src/main.mts strict; cd strict; npx tsc --init; npx tsc --types node',
  );
  await writeFile(join(directory, 'strict/user.mts'), user);
  const declared = await shell(
    'cd strict; rm cart.mts; npx tsc --types node; cat user.d.mts; rm -r ../strict',
  );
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
  await writeFile(join(directory, 'src/example.mts'), example + mistake);
  expect(await shell('npx tsc; node dist/example.mjs')).toBe(
    "{ phase: 'ordered', context: { cents: 1200 } }\n",
  );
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
