// The installed package works in the common test runners without configuration, and passes the packaging linters.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';
import { kubectl } from '../support/kubectl.ts';
import { startRealCluster } from '../support/real-cluster.ts';

const MODULES = resolve(import.meta.dirname, '../../node_modules');
/** Installed into the test project, since nothing else needs them. Vite 7 requires Node.js 20.19. */
const TOOLS = ['vitest@3.2.4', 'vite@6.4.6', 'publint@0.3.25', '@arethetypeswrong/cli@0.18.5'];

const MANIFESTS = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: widgets.example.dev }
spec:
  group: example.dev
  scope: Namespaced
  names: { plural: widgets, kind: Widget }
  versions:
    - name: v1
      served: true
      storage: true
      additionalPrinterColumns: [{ name: Size, type: integer, jsonPath: .spec.size }]
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties: { size: { type: integer } }
              x-kubernetes-validations: [{ rule: self.size < 10, message: too large }]
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: yearly }
spec:
  schedule: 0 0 1 1 *
  jobTemplate: { spec: { template: { spec: { restartPolicy: Never, containers: [{ name: main, image: job }] } } } }
`;

const RUN_POD = `
  const pods = cluster.resource('pods');
  await pods.create({ metadata: { name: 'web' }, spec: { containers: [{ name: 'main', image: 'web' }] } });
  await pods.ref('web').until((pod) => pod.status?.phase === 'Running');`;

const GUIDE = readFileSync(join(MODULES, '../docs/guides/simulation.md'), 'utf8');
/** The guide's example, and one with a user's kind. */
const LAB_TESTS = `
${/```js\n(.*?)```/s.exec(GUIDE)![1]}
import { defineKind } from 'troupe';
import { UnknownRecord } from 'io-ts';
import { createMachine } from 'xstate';
test('troupe/lab shares its code with troupe', async () => {
  await assert.rejects(simulate({ seeds: 0 }), TroupeError);
  const states = { on: { after: { 20000: 'off' } }, off: {} };
  const machine = createMachine({ context: ({ input }) => input, initial: 'on', states });
  const Lamp = defineKind({ group: 'example.dev', version: 'v1', kind: 'Lamp', spec: UnknownRecord, machine });
  const simulation = simulate({
    manifests: { apiVersion: 'example.dev/v1', kind: 'Lamp', metadata: { name: 'desk' }, spec: {} },
    scenario: { duration: '1m' },
    definitions: [Lamp],
    invariants: [always('lit', (cluster) => cluster.actorState(Lamp, 'desk') !== 'off')],
    seeds: 1,
  });
  await assert.rejects(simulation, /violated lit/);
}, 60_000);`;

/** Uses the dependencies that load on demand. */
const TESTS = `
const served = { api: true, nats: 'embedded', directory: process.cwd() + '/' + process.pid };
for (const options of [{ time: 'virtual' }, served]) test(JSON.stringify(options), async () => {
  const cluster = await startCluster(options);
  try {
    await cluster.apply(${JSON.stringify(MANIFESTS)});
    ${RUN_POD}
    await assert.rejects(
      cluster.resource('widgets').create({ metadata: { name: 'a' }, spec: { size: 10 } }),
      (error) => error instanceof TroupeError && error.message.includes('too large'),
    );
    if (!options.api) return;
    await cluster.resource('widgets').create({ metadata: { name: 'a' }, spec: { size: 7 } });
    const args = ['--kubeconfig', cluster.kubeconfigPath, '--cache-dir', 'cache', 'get', 'widgets'];
    assert.match((await promisify(execFile)(${JSON.stringify(kubectl)}, args)).stdout, /^a +7/m);
  } finally {
    await cluster.close();
  }
}, 60_000);`;

const IMPORTS = `
import assert from 'node:assert';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { startCluster, TroupeError } from 'troupe';`;

let installed: InstalledPackage;
/** Of the package and its dependencies, before the tools are added. */
let diskUsageKib: number;
beforeAll(async () => {
  installed = await installPackage();
  diskUsageKib = Number.parseInt(await installed.run('du', '-sk', 'node_modules'), 10);
  await installed.run('npm', 'install', '--prefer-offline', '--no-audit', '--ignore-scripts', ...TOOLS);
}, INSTALL_TIMEOUT_MS);
afterAll(() => installed?.remove());
jest.setTimeout(180_000);

const write = (name: string, text: string): Promise<void> => writeFile(join(installed.directory, name), text);
const node = (...args: string[]): Promise<string> => installed.run(process.execPath, ...args);

test('the package takes less than 53 MB of disk with its dependencies', () => {
  expect(diskUsageKib).toBeLessThan(53 * 1024);
});

test('the SBOM lists the packages whose licenses are shipped, and YAML and gRPC are not bundled', () => {
  const read = (path: string) =>
    readFileSync(join(installed.directory, 'node_modules/troupe/dist', path), 'utf8');
  const listed = JSON.parse(read('sbom.cdx.json')).components.map(({ purl }: any) =>
    decodeURIComponent(purl).replace(/^pkg:npm\/(.+)@/, '$1 '),
  );
  const licensed = `${read('lib/LICENSES.txt')}${read('web/LICENSES.txt')}`.match(
    /^\S+ \d+\.\d+\.\S+(?= \()/gm,
  );
  expect(listed.sort()).toEqual([...new Set(licensed)].sort());
  expect(listed).toContainEqual(expect.stringMatching(/^@nats-io\/transport-node 3\./));
  expect(listed.filter((one: string) => /^(yaml|@grpc|protobufjs)/.test(one))).toEqual([]);
});

test('the build makes the command executable', () => {
  expect(statSync(join(MODULES, '../dist/bin/main.js')).mode & 0o777).toBe(0o755);
});

test('a stack trace names the functions of the library', async () => {
  const program = "require('troupe').defineKind({ kind: 'Cart', machine: {} })";
  await expect(node('--eval', program)).rejects.toThrow(
    /^TroupeError: Cart: .*\n(.*\n)*? +at .*defineKind /m,
  );
});

test('an uncaught error prints one readable line of the library', async () => {
  const program = "require('troupe').defineKind({ kind: 'Cart', machine: {} })";
  await expect(node('--eval', program)).rejects.toThrow(/core\.cjs:\d+\n +[^;\n]*throw [^;\n]*;?\n +\^/);
});

test('local names are kept too, because inner functions and type errors show them', async () => {
  const code = await node('--print', "String(require('troupe').TroupeError)");
  expect(code).toMatch(/constructor\(code\d*,\s*message\d*,\s*options/);
});

test('works in Jest with the default configuration', async () => {
  const requires = (IMPORTS + LAB_TESTS).replace(/import (.+) from (.+);/g, 'const $1 = require($2);');
  await write('jest.test.cjs', requires + TESTS);
  const report = await node(join(MODULES, 'jest/bin/jest.js'), '--json', 'jest.test.cjs');
  expect(JSON.parse(report).numPassedTests).toBe(4);
});

test('a cluster is disposable in Jest 29, whose tests lack those symbols on Node.js 20', async () => {
  const flags = ['--prefix', 'jest-29', '--prefer-offline', '--no-audit', '--ignore-scripts'];
  await installed.run('npm', 'install', ...flags, 'jest@29.7.0');
  await write(
    'disposal.test.cjs',
    `test('disposes', async () => {
      const cluster = await require('troupe').startCluster({ time: 'virtual' });
      expect(typeof Symbol.asyncDispose).toBe('symbol');
      await cluster[Symbol.asyncDispose]();
    }, 60_000);`,
  );
  const report = await node('jest-29/node_modules/jest/bin/jest.js', '--json', '--testMatch=**/disposal.*');
  expect(JSON.parse(report).numPassedTests).toBe(1);
});

test('works in vitest', async () => {
  await write('vitest.test.ts', `import { test } from 'vitest'; ${IMPORTS}${LAB_TESTS}${TESTS}`);
  const report = await node('node_modules/.bin/vitest', 'run', '--reporter=json', 'vitest.test.ts');
  expect(JSON.parse(report).numPassedTests).toBe(4);
});

test('works in node:test', async () => {
  await write('node.test.js', `import { test } from 'node:test'; ${IMPORTS}${TESTS}`);
  expect(await node('--test', '--test-reporter=tap', 'node.test.js')).toContain('# pass 2');
});

test('import and require share their exports, and a first pod loads only the core dependencies', async () => {
  await write(
    'loaded.js',
    `${IMPORTS}
    const require = (await import('node:module')).createRequire(import.meta.url);
    assert.deepStrictEqual({ ...(await import('troupe')) }, { ...require('troupe') });
    const cluster = await startCluster();
    ${RUN_POD}
    await cluster.close();
    console.log(Object.keys(require.cache).join(' '));`,
  );
  const loaded = await node('loaded.js');
  expect(loaded).not.toContain('/vendor/');
  const packages = new Set(loaded.match(/(?<=node_modules\/)[^/]+/g));
  expect([...packages].sort()).toEqual(['fp-ts', 'io-ts', 'ipaddr.js', 'troupe', 'xstate']);
});

test('a bundle of a program works without node_modules', async () => {
  await write('entry.js', `import { test } from 'node:test'; ${IMPORTS}${LAB_TESTS}${TESTS}`);
  const banner =
    "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);";
  const options = '--bundle --platform=node --format=esm --outfile=../bundled/main.js'.split(' ');
  await installed.run(join(MODULES, '.bin/esbuild'), 'entry.js', ...options, `--banner:js=${banner}`);
  await write('../bundled/package.json', '{ "type": "module", "version": "1.0.0" }');
  expect(await node('--test', '--test-reporter=tap', '../bundled/main.js')).toContain('# pass 4');
});

test('the package has every file that its README links to', () => {
  const root = join(installed.directory, 'node_modules/troupe');
  const targets = readFileSync(join(root, 'README.md'), 'utf8').match(/(?<=\]\()[^):#]+(?=[)#])/g)!;
  expect(targets).toContain('docs/guarantees.md');
  expect(targets.filter((target) => !existsSync(join(root, target)))).toEqual([]);
});

test.each(['csi-loop/driver.js', 'nats-volumes.js'])(
  'the example %s loads and parses its options',
  async (path) => {
    await expect(node(`node_modules/troupe/dist/examples/${path}`, '--unknown')).rejects.toThrow(
      "Unknown option '--unknown'",
    );
  },
);

const example = (name: string, ...args: string[]): Promise<string> =>
  node(`node_modules/troupe/dist/examples/kinds/${name}.js`, ...args);

/** The first output that a guide shows after it names the example. */
function outputInGuide(guide: string, name: string): string {
  const text = readFileSync(join(MODULES, `../docs/guides/${guide}.md`), 'utf8');
  return /```text\n(.*?)```/s.exec(text.slice(text.indexOf(name)))![1]!;
}

test.each([
  ['device-demo', 'streams'],
  ['sandbox-demo', 'sandbox'],
])('the example %s prints what its guide shows', async (name, guide) => {
  expect(await example(name)).toBe(outputInGuide(guide, name));
});

test('the saga example conserves money in the simulation, and every fault hits', async () => {
  expect(await example('saga-seeds', '4')).toMatch(/^4 of 4 seeds passed\n([\w-]+: [1-9]\d* hits\n){5}$/);
});

test('the saga example conserves money on two replicas under kill -9', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const output = await example('saga-demo', join(cluster.directory, 'context.json'));
    const withoutTiming = (text: string) => text.replace(/\d+ transfers in flight/g, '');
    expect(withoutTiming(output)).toBe(withoutTiming(outputInGuide('actor-messages', 'saga-demo')));
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
});

test('the declarations compile in ES modules and in CommonJS', async () => {
  const files = ['types.mts', 'types.cts'];
  const program = `${IMPORTS} void startCluster().then(async (cluster) => { ${RUN_POD}
    // @ts-expect-error
    await pods.create({ spec: { contaners: 3 } });
  });
  import { simulate } from 'troupe/lab';
  void simulate({ scenario: { faults: [{ type: 'node-kill', target: 'n1', duration: '1m' }] } });
  // @ts-expect-error
  void simulate({ scenario: { faults: [{ type: 'node-kill', percent: 1 }] } });`;
  for (const file of files) await write(file, program);
  const options = '--noEmit --strict --module node16 --lib esnext --types node --typeRoots'.split(' ');
  expect(await node(join(MODULES, 'typescript/bin/tsc'), ...options, join(MODULES, '@types'), ...files)).toBe(
    '',
  );
});

test('passes publint', async () => {
  expect(await node('node_modules/.bin/publint', '--strict', '--level=warning', installed.source)).toContain(
    'All good',
  );
});

test('passes arethetypeswrong', async () => {
  expect(await node('node_modules/.bin/attw', '--no-definitely-typed', installed.source)).toContain(
    'No problems found',
  );
});
