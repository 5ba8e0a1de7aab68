// `explore` from the installed package on code without schemas: types, the file of samples, and the HTML report.
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Exploration } from '../../lab/index.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';

let installed: InstalledPackage;
const at = (name: string): string => join(installed.directory, name);

function write(name: string, text: string): string {
  mkdirSync(dirname(at(name)), { recursive: true });
  writeFileSync(at(name), text);
  return name;
}

function node(...args: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> {
  return new Promise((done) => {
    execFile(process.execPath, args, { cwd: installed.directory }, (error, stdout, stderr) =>
      done({ code: error ? error.code : 0, stdout, stderr }),
    );
  });
}

async function explore(...args: string[]) {
  const { code, stdout, stderr } = await node(
    installed.bin,
    'sim',
    'explore',
    '--runs=20',
    '-o',
    'json',
    ...args,
  );
  return { code, stderr, ...(JSON.parse(stdout || '{}') as Exploration) };
}

jest.setTimeout(180_000);
// The folders `native` and `classic` each have a TypeScript, and the project itself has none.
beforeAll(async () => {
  installed = await installPackage();
  mkdirSync(at('native/node_modules'), { recursive: true });
  symlinkSync(resolve('node_modules/typescript'), at('native/node_modules/typescript'));
  write('classic/package.json', '{}');
  await installed.run(
    'npm',
    'install',
    '--prefix=classic',
    '--prefer-offline',
    '--no-audit',
    'typescript@5.9.3',
  );
}, INSTALL_TIMEOUT_MS);
afterAll(() => installed?.remove());

const object = (properties: object, required = Object.keys(properties)) => ({
  type: 'object',
  properties,
  required,
});
const [text, number] = [{ type: 'string' }, { type: 'number' }];

test.each(['native', 'classic'])('the %s compiler gives each type a schema or a reason', async (folder) => {
  // biome-ignore format: a table
  const cases: [string, object | string][] = [
    ['string | null', { anyOf: [{ type: 'null' }, text] }],
    ['Size', { anyOf: [{ const: 0 }, { const: 1 }] }],
    ["Omit<Item, 'price'> & { note?: string }", object({ note: text, sku: text }, ['sku'])],
    ['readonly Item[]', { type: 'array', items: object({ price: number, sku: text }) }],
    ["['', false]", { type: 'array', prefixItems: [{ const: '' }, { const: false }], minItems: 2, maxItems: 2 }],
    ['Record<string, Date>', { type: 'object', additionalProperties: { type: 'Date' } }],
    ['Chain', object({ next: object({}) }, [])],
    ['unknown[]', 'event.value[] has the type unknown'],
    ['Map<string, 1>', 'event.value has the type Map<string, 1>'],
    ['() => void', 'event.value has the type () => void'],
    ['Email', 'event.value has the type Email'],
  ];
  write(`${folder}/table/tsconfig.json`, '{ "compilerOptions": { "paths": { "@/*": ["./src/*"] } } }');
  write(`${folder}/table/src/item.ts`, 'export interface Item { sku: string; price: number }');
  const file = write(
    `${folder}/table/main.ts`,
    `import { setup } from 'xstate';
    import type { Item } from '@/item';
    enum Size { Small, Large }
    interface Chain { next?: Chain }
    type Email = string & { brand: 'email' };
    type Event = ${cases.map(([type], index) => `{ type: 'e${index}'; value: ${type} }`).join(' | ')};
    export default setup({ types: {} as { events: Event; input: Item } }).createMachine({});`,
  );
  const [{ events, input }] = JSON.parse(
    (await node('node_modules/troupe/dist/bin/type-reader.js', at(file))).stdout,
  );
  const found = Object.fromEntries(events);
  expect(
    cases.map(([type], index) => [type, found[`e${index}`].properties?.value ?? found[`e${index}`]]),
  ).toEqual(cases);
  expect(input).toEqual(object({ price: number, sku: text }));
});

const program = (sku: string) => `import { assign, createActor, setup } from 'xstate';
  type Event = { type: 'fill'; items: { sku: string }[] } | { type: '<b>close' };
  export const cart = setup({ types: {} as { input: { owner: { name: string } }; events: Event } }).createMachine({
    context: ({ input }) => ({ name: input.owner.name }),
    initial: 'empty',
    states: {
      empty: { on: { fill: { target: 'filled', actions: assign({ items: ({ event }) => event.items }) } } },
      filled: { on: { '<b>close': { target: 'closed', actions: ({ context }) => console.log(context.items[0]${sku}) } } },
      closed: {},
    },
  });
  createActor(cart, { input: { owner: { name: 'Ada' } } }).start();
  setInterval(() => console.log('tick'), 50);
  await new Promise((resolve) => setTimeout(resolve, 100));`;

test('a correct xstate program passes as it is, although it awaits, prints and never exits', async () => {
  expect(await explore(write('native/correct.ts', program('?.sku')))).toMatchObject({
    code: 0,
    neverReached: { states: [], transitions: [] },
    warnings: [expect.stringContaining('CartMachine, CartMachine.fill came from TypeScript types')],
  });
  expect(existsSync(at('native/correct.explore.json'))).toBe(false);
});

test('a failure replays without types, and its page draws the path', async () => {
  const { code, failures } = await explore(write('native/wrong.ts', program('.sku')), '--report=out');
  expect([code, failures]).toMatchObject([1, [{ check: 'exception', source: 'native/wrong.ts:8' }]]);
  const replayed = await explore(write('wrong.ts', program('.sku')), `--replay=${failures[0]!.replay}`);
  expect(replayed.failure?.story).toEqual(failures[0]!.story);
  const browser = await launchBrowser();
  try {
    const { page, errors, requests } = await openPage(browser, pathToFileURL(at('out/report.html')).href);
    const path = page.locator('figure').first();
    expect(await path.locator('.taken .label').allTextContents()).toEqual(['(1) fill', '(2) <b>close']);
    expect(await path.locator('.current .name').allTextContents()).toEqual(['closed']);
    expect([errors, requests.length, await page.locator('b').count()]).toEqual([[], 1, 0]);
  } finally {
    await browser.close();
  }
});

test('without TypeScript, it adds each missing sample to a file and keeps those that are complete', async () => {
  const file = write('plain.ts', program('?.sku'));
  const samples = () => JSON.parse(readFileSync(at('plain.explore.json'), 'utf8'));
  const run = (content: object) => {
    write('plain.explore.json', JSON.stringify(content));
    return explore(file);
  };
  expect(await explore(file)).toMatchObject({
    code: 3,
    summary: expect.stringMatching(
      /typescript is not installed.*\n {2}Replace each <TODO> in plain.explore.json/,
    ),
  });
  expect(samples()).toEqual({ CartMachine: [{ owner: '<TODO>' }] });
  const CartMachine = [{ owner: { name: 'Ada' } }];
  expect((await run({ CartMachine })).code).toBe(3);
  expect(samples()).toEqual({ CartMachine, 'CartMachine.fill': [{ items: '<TODO>' }] });
  expect((await explore(file)).code).toBe(3);
  expect(await run({ CartMachine, 'CartMachine.fill': [{ items: [] }] })).toMatchObject({
    code: 0,
    neverReached: { states: [] },
  });
  expect((await run({ 'CartMachine.fil': [{}] })).stderr).toContain('there is no CartMachine.fil;');
  expect((await run({ CartMachine: {} })).stderr).toContain('must be an array of objects');
});

test('the library reads the types of handlers and kinds from its caller, only if it needs them', async () => {
  const file = write(
    'native/test.mjs',
    `import { defineHandlers, defineKind } from 'troupe/actors';
    import { explore } from 'troupe/lab';
    import { createMachine } from 'xstate';
    const Diary = defineHandlers({
      kind: 'Diary',
      state: { year: 0 },
      handlers: { note: ({ state }, /** @type {{ day: Date }} */ { day }) => void (state.year = day.getFullYear()) },
    });
    const types = /** @type {{ events: { type: 'ring', loud: boolean } }} */ ({});
    const Bell = defineKind({ kind: 'Bell', machine: createMachine({ types, on: { ring: { actions: () => {} } } }) });
    for (const kinds of [[Bell], [Bell, Diary]]) console.log((await explore({ kinds }, { runs: 10 })).warnings.join());`,
  );
  expect(await node(file)).toEqual({
    code: 0,
    stderr: expect.stringMatching(/^\(node:\d+\) \[TROUPE_EXPLORE\] Warning: Values for Bell.ring/),
    stdout: expect.stringMatching(/^\nValues for Bell.ring, Diary.note came/),
  });
});

test.each(['native', 'classic'])(
  'the %s compiler finds the types that a child machine lacks in its own',
  async (folder) => {
    const file = write(
      `${folder}/child.ts`,
      `import { createActor, sendParent, setup } from 'xstate';
    export const child = setup({}).createMachine({
      types: {} as { events: { type: 'go'; to: { name: string } } },
      context: ({ input }) => ({ count: input.items.length }),
      initial: 'idle',
      states: { idle: { on: { go: { guard: ({ event }) => event.to.name, target: 'gone' } } }, gone: { entry: sendParent({ type: 'gone' }) } },
    });
    createActor(child, { input: { items: ['x'] } });`,
    );
    expect(await explore(file)).toMatchObject({ code: 0, neverReached: { states: [] } });
  },
);

test('concurrent promises without onError fail once each, and one that reads a terminal is untested', async () => {
  const source = (body: string) => `import { createInterface } from 'node:readline';
    import { fromPromise, setup } from 'xstate';
    const terminal = createInterface({ input: process.stdin });
    terminal.close();
    const actors = { left: fromPromise(async () => {}), right: fromPromise(async () => { ${body} }) };
    export default setup({ actors }).createMachine({ invoke: [{ src: 'left' }, { src: 'right' }] });`;
  const { failures } = await explore(write('both.js', source('')), '--runs=60');
  expect(failures.map(({ message }) => /left|right/.exec(message)?.[0]).sort()).toEqual(['left', 'right']);
  const asking = await explore(write('asks.js', source("terminal.question('?', () => {})")), '--faults=none');
  expect(asking).toMatchObject({ code: 3, summary: expect.stringContaining('reads from a terminal') });
});
