// `troupe/actors` in the installed package: what it loads, bundling, and the test kit under Jest and Vitest.
import { execFile } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { cp, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { startCluster } from '../../index.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const blockOf = (page: string, pattern: RegExp) =>
  pattern.exec(readFileSync(join(ROOT, 'docs', page), 'utf8'))![1]!;

/** Invocations, messages between actors, deferred events, a failing request and a deletion. */
const SHOP = `
import assert from 'node:assert';
import { actorOf, defer } from 'troupe/actors';
import { fromPromise, sendTo } from 'xstate';
const Receipt = defineKind({
  kind: 'Receipt',
  machine: createMachine({ initial: 'open', states: { open: { on: { print: 'printed' } }, printed: {} } }),
});
const Order = defineKind({
  kind: 'Order',
  concurrency: 1,
  machine: createMachine({
    initial: 'new',
    states: {
      new: { on: { pay: 'paying' } },
      paying: { invoke: { src: fromPromise(async () => 1), onDone: 'cooling' } },
      cooling: { after: { 50: 'paid' }, on: { ship: { actions: defer() } } },
      paid: { entry: sendTo(actorOf(Receipt, 'r'), { type: 'print' }), on: { ship: 'shipped' } },
      shipped: {},
    },
  }),
});
async function shop(options) {
  const app = await serve({ kinds: [Order, Receipt], ...options });
  await Promise.all(['a', 'b'].map((id) => app.actor(Order, id).ask({ type: 'pay' }, { until: 'cooling' })));
  assert.equal((await app.actor(Order, 'a').ask({ type: 'ship' })).status.phase, 'shipped');
  await app.actor(Receipt, 'r').until(({ status }) => status.phase === 'printed');
  await assert.rejects(app.actor(Order, 'c').get(), { code: 'NOT_FOUND' });
  assert.equal((await app.resource(Order).list()).items.length, 2);
  await app.actor(Order, 'a').delete();
  await app.close();
}`;

const PROGRAM = `
import { defineKind, serve } from 'troupe/actors';
import { createMachine } from 'xstate';
${SHOP}
await shop({ nats: process.argv[2] });`;

const TESTS = `${blockOf('guides/testing-actors.md', /```js\n(.*?)```/s)}${SHOP}
test('a shop', () => shop({ time: 'virtual' }), 60_000);`;

let installed: InstalledPackage;
beforeAll(async () => {
  installed = await installPackage();
}, INSTALL_TIMEOUT_MS);
afterAll(() => installed?.remove());
jest.setTimeout(180_000);

const write = (name: string, text: string): Promise<void> => writeFile(join(installed.directory, name), text);
const node = (...args: string[]): Promise<string> => installed.run(process.execPath, ...args);

test('a replica loads no kind of a cluster, and no package for CEL', async () => {
  await using server = await userNats(JETSTREAM);
  const report = `
    const require = (await import('node:module')).createRequire(import.meta.url);
    console.log(JSON.stringify(Object.keys(require.cache)));`;
  await write('loaded.js', PROGRAM + report);
  const files: string[] = JSON.parse(await node('loaded.js', server.url));
  const packages = new Set(files.map((file) => /node_modules\/([^/]+)/.exec(file)![1]));
  expect([...packages].sort()).toEqual(['fp-ts', 'io-ts', 'troupe', 'xstate']);
  const own = files.filter((file) => file.includes('/troupe/dist/'));
  expect(own.map((file) => basename(file))).toEqual(['actors.cjs', 'core.cjs', 'nats-io.cjs']);
  const kindsIn = (file: string) =>
    readFileSync(join(dirname(own[1]!), file), 'utf8').match(/\b(deadLetter|pod|service|claim)Kind(?= =)/g);
  expect(kindsIn('core.cjs')).toEqual(['deadLetterKind']);
  expect(kindsIn('on-demand.cjs')).toContain('podKind');
});

test("a replica uses a cluster's kinds without their schemas, and its dashboard loads them", async () => {
  await using server = await userNats(JETSTREAM);
  await using cluster = await startCluster({ nats: { servers: server.url }, nodes: 1 });
  await write(
    'service.js',
    `import assert from 'node:assert';
    import { createRequire } from 'node:module';
    import { defineKind, serve } from 'troupe/actors';
    import { createMachine } from 'xstate';
    const hasSchemas = () => Object.keys(createRequire(import.meta.url).cache).some((file) => file.endsWith('/on-demand.cjs'));
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec: { containers: [{ name: 'main', image: 'web' }] } };
    const machine = createMachine({
      initial: 'starting',
      states: {
        starting: {
          entry: 'start',
          on: { 'related.changed': { guard: ({ event }) => event.children[0]?.status.phase === 'Running', target: 'up' } },
        },
        up: {},
      },
    });
    assert.throws(() => defineKind({ kind: 'Site', machine, owns: ['pots'] }), /no built-in kind/);
    const Site = defineKind({ kind: 'Site', machine, owns: ['po'], effects: { start: (_, scope) => scope.apply(pod) } });
    const app = await serve({ nats: process.argv[2], cluster: process.argv[3], kinds: [Site] });
    await app.resource(Site).create({ metadata: { name: 'a' } });
    await app.actor(Site, 'a').until(({ status }) => status.phase === 'up');
    assert.equal((await app.resource('Pod').ref('web').get()).metadata.ownerReferences[0].kind, 'Site');
    assert.equal(typeof app.resource('po').ref('web').logs, 'function');
    assert.equal((await app.resource('no').list()).items.length, 1);
    assert.equal((await app.resource('hpa').list()).apiVersion, 'autoscaling/v2');
    await assert.rejects(app.resource('pods').create({ metadata: { name: 'empty' }, spec: {} }), { code: 'INVALID' });
    await assert.rejects(app.resource('deploy').get('none'), { message: 'deployments.apps "none" not found' });
    assert.equal(hasSchemas(), false);
    assert.equal((await fetch((await app.dashboard()).url)).status, 200);
    assert.equal(hasSchemas(), true);
    await app.close();`,
  );
  await node('service.js', server.url, cluster.cluster);
  expect((await cluster.pod('web').get()).status!.phase).toBe('Running');
});

test('a replica without a cluster checks the CEL rules and the names of a definition', async () => {
  await write(
    'rules.js',
    `import assert from 'node:assert';
    import { defineKind, serve } from 'troupe/actors';
    import { createMachine } from 'xstate';
    const app = await serve({ kinds: [defineKind({ kind: 'Door', machine: createMachine({}) })] });
    const spec = { type: 'object', properties: { size: { type: 'integer' } }, 'x-kubernetes-validations': [{ rule: 'self.size < 10' }] };
    const versions = [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object', properties: { spec } } } }];
    const define = (group, plural, kind) =>
      app.resource('crd').create({ metadata: { name: plural + '.' + group },
        spec: { group, scope: 'Namespaced', names: { plural, kind }, versions } });
    await assert.rejects(define('jetstream.troupe.dev', 'natsstreams', 'Other'), /is already in use/);
    await define('example.dev', 'widgets', 'Widget');
    await assert.rejects(app.resource('widgets').create({ metadata: { name: 'a' }, spec: { size: 10 } }), /failed rule/);
    await app.close();
    console.log('checked');`,
  );
  expect(await node('rules.js')).toBe('checked\n');
});

test('troupe and troupe/actors share their classes, with import and with require', async () => {
  await write(
    'shared.js',
    `const require = (await import('node:module')).createRequire(import.meta.url);
    const all = [await import('troupe/actors'), require('troupe/actors'), await import('troupe'), require('troupe')];
    console.log(new Set(all.flatMap(({ TroupeError, defineKind }) => [TroupeError, defineKind])).size);`,
  );
  expect(await node('shared.js')).toBe('2\n');
});

test('the documented esbuild command makes a bundle that runs without node_modules', async () => {
  await using server = await userNats(JETSTREAM);
  await write('main.ts', PROGRAM);
  const command = blockOf('reference/serve.md', /^(esbuild .*?)```/ms);
  await installed.run('sh', '-c', `${ROOT}/node_modules/.bin/${command}mv main.mjs ${server.directory}`);
  const bundle = join(server.directory, 'main.mjs');
  expect(await promisify(execFile)(process.execPath, [bundle, server.url])).toEqual({
    stdout: '',
    stderr: '',
  });
});

const COUNTER = `
import { defineHandlers, serve } from 'troupe/actors';
const Counter = defineHandlers({ kind: 'Counter', state: { count: 0 }, mutations: { add: ({ state }) => ++state.count } });
const size = { type: 'integer', 'x-kubernetes-validations': [{ rule: 'self <' }] };
const version = { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object', properties: { size } } } };
const spec = { group: 'example.dev', scope: 'Namespaced', names: { plural: 'widgets', kind: 'Widget' }, versions: [version] };
serve({ kinds: [Counter] }).then(async (app) => {
  console.log(await Counter.of(app, 'visits').add());
  await app.resource('crd').create({ metadata: { name: 'widgets.example.dev' }, spec }).catch(({ message }) => console.log(message));
  console.log(await (await fetch((await app.dashboard()).url)).text());
  await app.close();
});`;

test.each([
  [
    'esm',
    'bundle.mjs',
    "import { createRequire as at } from 'node:module'; const require = at(import.meta.url);",
  ],
  ['cjs', 'bundle.cjs', ''],
])('a counter that is bundled as %s has no cluster, and runs alone', async (format, name, banner) => {
  await write('counter.js', COUNTER);
  const bundle = join(installed.directory, '../bundled', name);
  const options = [
    '--bundle',
    '--platform=node',
    `--format=${format}`,
    `--banner:js=${banner}`,
    `--outfile=${bundle}`,
  ];
  await installed.run(join(ROOT, 'node_modules/.bin/esbuild'), 'counter.js', ...options);
  expect(readFileSync(bundle, 'utf8').match(/function (openApp|startCluster)(?=\d*\()/g)).toEqual([
    'function openApp',
  ]);
  await cp(join(ROOT, 'dist/web'), join(bundle, '../dist/web'), { recursive: true });
  expect(statSync(bundle).size).toBeLessThan(5.45 * 2 ** 20);
  expect(await node(bundle)).toMatch(/^1\n.*compilation failed.*\n.*<html/s);
});

test('an uncaught error of a call has the line of the program', async () => {
  await write(
    'uncaught.js',
    `import { defineHandlers, serve } from 'troupe/actors';
    const Order = defineHandlers({ kind: 'Order', state: {}, mutations: { place: ({ refuse }) => refuse('sold out') } });
    await Order.of(await serve({ kinds: [Order], nats: process.argv[2] }), 'o1').place();`,
  );
  await using server = await userNats(JETSTREAM);
  await expect(node('uncaught.js', server.url)).rejects.toThrow(
    /sold out\n( +at .*\n)* +at .*uncaught\.js:3:/,
  );
});

test('the test kit works in Jest, with real timers and with fake ones from before the import', async () => {
  const tests = TESTS.replace(/import (.+) from (.+);/g, 'const $1 = require($2);');
  await write('real.test.cjs', tests);
  await write('fake.test.cjs', `jest.useFakeTimers();\n${tests}`);
  const jest = join(ROOT, 'node_modules/jest/bin/jest.js');
  const report = await node(jest, '--json', '--runInBand', '--testTimeout=60000', '.test.cjs');
  expect(JSON.parse(report).numPassedTests).toBe(4);
});

test('the test kit works in Vitest, with real timers and with fake ones from before the import', async () => {
  const tests = TESTS.replace(/import (\{.+) from (.+);/g, 'const $1 = await import($2);');
  await write('real.test.mjs', tests);
  await write('fake.test.mjs', `vi.useFakeTimers();\n${tests}`);
  const vitest = join(ROOT, 'node_modules/vitest/vitest.mjs');
  const report = await node(
    vitest,
    'run',
    '--globals',
    '--reporter=json',
    '--testTimeout=60000',
    '.test.mjs',
  );
  expect(JSON.parse(report).numPassedTests).toBe(4);
});

test('explore prints the failure of its guide in Vitest and in Jest, under fake timers', async () => {
  const guide = blockOf('guides/explore.md', /```js\n(.*?)```/s);
  const lines = blockOf('guides/explore.md', /```text\n(.*?)…/s).split('\n');
  const expecting = guide.replace(
    /\}\);\n\}, 120_000/,
    `}).catch(({ message }) => ${JSON.stringify(lines)}.forEach((line) => expect(message).toContain(line)));
    expect.assertions(${lines.length}); }, 120_000`,
  );
  const writeAs = (name: string, text: string) => write(name, text.replace('booking.test.js', name));
  await writeAs('guide.spec.mjs', `${expecting}vi.useFakeTimers();`);
  await writeAs(
    'guide.spec.cjs',
    `jest.useFakeTimers();${expecting.replace(/import (.+) from (.+);/g, 'const $1 = require($2);')}`,
  );
  const reports = [
    await node(
      join(ROOT, 'node_modules/vitest/vitest.mjs'),
      'run',
      '--globals',
      '--reporter=json',
      'guide.spec.mjs',
    ),
    await node(join(ROOT, 'node_modules/jest/bin/jest.js'), '--json', '--runInBand', 'guide.spec.cjs'),
  ];
  expect(reports.map((report) => JSON.parse(report).numPassedTests)).toEqual([1, 1]);
});

test('sim explore exits with 0 for a pass, 1 for a failure and 3 if it lacks samples', async () => {
  const own = join(installed.directory, 'node_modules/troupe');
  const explore = (example: string, runs: string) =>
    promisify(execFile)(process.execPath, [
      `${own}/dist/bin/main.js`,
      'sim',
      'explore',
      `${own}/examples/${example}`,
      '--runs',
      runs,
    ]);
  expect((await explore('simulation/explore-saga.ts', '5')).stdout).toContain('PASS explore: 5 runs');
  await expect(explore('simulation/payment.ts', '200')).rejects.toMatchObject({
    code: 1,
    stdout: expect.stringContaining('was done twice'),
  });
  await expect(explore('kinds/saga.ts', '2')).rejects.toMatchObject({
    code: 3,
    stdout: expect.stringContaining('needs a sample'),
  });
});

test("serve uses a connection from the application's own copy of the NATS client, and leaves it open", async () => {
  await using server = await userNats(JETSTREAM);
  await write(
    'own-connection.js',
    `import { connect } from '${require.resolve('@nats-io/transport-node')}';
    import { defineHandlers, serve } from 'troupe/actors';
    const Counter = defineHandlers({ kind: 'Counter', state: { n: 0 }, handlers: { add: async ({ state }) => ++state.n } });
    const nats = await connect({ servers: process.argv[2] });
    const app = await serve({ nats, kinds: [Counter] });
    const counts = [await Counter.of(app, 'a').add(), await Counter.of(app, 'a').add()];
    await app.close();
    console.log(counts.join(), nats.isClosed());
    await nats.close();`,
  );
  expect(await node('own-connection.js', server.url)).toBe('1,2 false\n');
});
