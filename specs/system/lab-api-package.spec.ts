// `startLab` from the installed package: in each test runner, in two files at once, and when its process is killed.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { namesIn } from '../../daemon/state/state-files.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';
import { labLeftovers } from '../support/lab.ts';
import { numberStore } from '../support/number-store.ts';

const MODULES = resolve(import.meta.dirname, '../../node_modules');
const IMPORTS = `
import assert from 'node:assert';
import fs from 'node:fs';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { startLab } from 'troupe/lab';`;

/** Waits until `labs` labs are up, so that they overlap. */
const testOf = (labs: number, report: string) => `
test('keeps its writes', async () => {
  const lab = await startLab({ nodes: 1, report: '${report}', manifests: ${JSON.stringify(numberStore('db', 'n1'))} });
  try {
    fs.appendFileSync('started', lab.name + ' ');
    while (fs.readFileSync('started', 'utf8').split(' ').length <= ${labs}) await lab.run({ type: 'wait', duration: '1s' });
    const { host, port } = await lab.forward('service/db');
    const ask = async (line) => (await text(net.connect(port, host).end(line + '\\n'))).split('\\n')[1];
    const writes = lab.writes({
      add: async (n) => assert.equal(await ask('add all ' + n), 'ok'),
      read: async () => (await ask('read all')).split(' '),
    });
    await writes.acknowledged(3);
    await (await lab.inject({ type: 'pod-pause' })).heal();
    await writes.acknowledged(3);
    await writes.check();
  } finally {
    await lab.stop();
  }
}, 300_000);`;

let installed: InstalledPackage;
/** The labs of a test have their directories below it. */
let state: string;
beforeAll(async () => {
  installed = await installPackage();
}, INSTALL_TIMEOUT_MS);
afterAll(() => installed?.remove());
beforeEach(() => {
  state = mkdtempSync('/tmp/tlab-');
});
afterEach(() => rmSync(state, { recursive: true }));
jest.setTimeout(360_000);

const path = (...names: string[]) => join(installed.directory, ...names);
const node = (...args: string[]) =>
  installed.run('env', `XDG_STATE_HOME=${state}`, process.execPath, ...args);
const labNames = () => namesIn(join(state, 'troupe'));
const leftovers = (name: string) =>
  labLeftovers(name, join(state, 'troupe', name), [join(state, 'troupe', name, 'n1')]);
const until = (check: () => unknown) =>
  poll({ clock: systemClock(), delayMs: 20, withinMs: 180_000 }, undefined, check);

test.each([
  [
    'Jest',
    ['jest.test.cjs'],
    IMPORTS.replace(/import (.+) from (.+);/g, 'const $1 = require($2);'),
    [`${MODULES}/jest/bin/jest.js`],
  ],
  ['Vitest', ['vitest.test.ts'], IMPORTS, [`${MODULES}/vitest/vitest.mjs`, 'run', '--globals']],
  [
    'node:test, in two files at once',
    ['a.js', 'b.js'],
    `import { test } from 'node:test';${IMPORTS}`,
    ['--test', '--test-concurrency=2'],
  ],
])('passes and exits in %s', async (_runner, files, imports, command) => {
  writeFileSync(path('started'), '');
  for (const file of files) writeFileSync(path(file), imports + testOf(files.length, `out/${file}`));
  await node(...command, ...files);
  const names = readFileSync(path('started'), 'utf8').trim().split(' ');
  expect(names).toHaveLength(files.length);
  for (const name of names) expect(await leftovers(name)).toEqual([]);
  for (const file of files) {
    expect(JSON.parse(readFileSync(path('out', file, 'report.json'), 'utf8'))).toMatchObject({
      passed: true,
      warnings: [],
    });
  }
});

test.each([
  ['its plan is written', 'lab.json'],
  ['its node boots', 'n1/logs'],
  ['faults are in force', '../../injected'],
])('a test that is killed when %s leaves nothing', async (_moment, marker) => {
  const program = `${IMPORTS}
    const lab = await startLab({ nodes: 1, manifests: ${JSON.stringify(numberStore('db', 'n1'))} });
    const { host, port } = await lab.forward('pod/db', { from: 'pod/db' });
    await new Promise((greeted) => net.connect(port, host).once('data', greeted));
    for (const type of ['pod-pause', 'disk-stall', 'partition']) await lab.inject({ type });
    fs.writeFileSync('${state}/injected', '');`;
  writeFileSync(path('killed.js'), program);
  const env = { ...process.env, XDG_STATE_HOME: state };
  const child = spawn(process.execPath, [path('killed.js')], { env, stdio: 'inherit' });
  const exited = once(child, 'exit');
  const marked = () => labNames().find((one) => existsSync(join(state, 'troupe', one, marker)));
  await until(() => marked() || child.exitCode !== null);
  const name = marked()!;
  child.kill('SIGKILL');
  expect(await exited).toEqual([null, 'SIGKILL']);
  await until(() => labNames().length === 0);
  expect(await leftovers(name)).toEqual([]);
});

test.each([
  [
    'node:test',
    'forgot.js',
    `import { test } from 'node:test';${IMPORTS}`,
    '{ signal: t.signal }',
    ['--test'],
  ],
  [
    'Jest',
    'forgot.test.cjs',
    "const { startLab } = require('troupe/lab');",
    '{}',
    [`${MODULES}/jest/bin/jest.js`, '--forceExit', '--testTimeout=300000'],
  ],
])('a test that never stops its lab fails in %s', async (runner, file, imports, options, command) => {
  const body = `async (${runner === 'Jest' ? '' : 't'}) => { await startLab({ nodes: 1, ...${options} }); }`;
  writeFileSync(path(file), `${imports}\ntest('forgets', ${body});`);
  await expect(node(...command, file)).rejects.toThrow('was stopped: await lab.stop()');
  await until(() => labNames().length === 0);
});

test('a missing image fails the start with a report, and the lab is removed', async () => {
  const options = { nodes: 1, manifests: numberStore('db', 'n1', 'db:1'), report: 'failed' };
  await expect(node('--eval', `require('troupe/lab').startLab(${JSON.stringify(options)})`)).rejects.toThrow(
    'the lab has no image "db:1": add its archive to options.images',
  );
  expect(JSON.parse(readFileSync(path('failed/report.json'), 'utf8')).passed).toBe(false);
  expect(labNames()).toEqual([]);
});

test('a failed Job fails the stop, and its log is in the report', async () => {
  const containers = [
    { name: 'main', image: 'busybox', command: ['sh', '-c', 'echo lost $((3 + 4)); exit 1'] },
  ];
  const spec = { backoffLimit: 0, template: { spec: { restartPolicy: 'Never', containers } } };
  const job = { apiVersion: 'batch/v1', kind: 'Job', metadata: { name: 'check' }, spec };
  const program = `${IMPORTS}
    const lab = await startLab({ nodes: 1, images: ['busybox'], report: 'job' });
    await lab.run({ type: 'apply', objects: [${JSON.stringify(job)}] });
    while (!(await lab.client.resource('jobs').get('check')).status?.failed) await lab.run({ type: 'wait', duration: '1s' });
    await lab.run({ type: 'settle' });
    await lab.stop();`;
  writeFileSync(path('job.js'), program);
  await expect(node('job.js')).rejects.toThrow('Job default/check failed');
  expect(readFileSync(path('job/report.html'), 'utf8')).toMatch(/violated jobs-succeed.*lost 7/s);
  expect(labNames()).toEqual([]);
});

test.each([
  ['process.setuid(65534); startLab()', /needs root.*docker run/],
  ["Object.defineProperty(process, 'platform', { value: 'darwin' }); startLab()", /needs Linux.*docker run/],
  ['startLab({ node: 1 })', /options.node: unknown option/],
  ["startLab({ manifests: 'app/' })", /options.manifests: the path "app\/" does not exist/],
  ["startLab({ images: ['db.tar'] })", /cannot import db.tar: no such file.*docker save/],
  ['const c = new AbortController(); startLab({ signal: c.signal, onProgress: () => c.abort() })', /aborted/],
])('%s is rejected, and leaves no lab', async (call, message) => {
  const program = `const { startLab } = require('troupe/lab'); ${call}.catch((error) => console.log(error.message))`;
  expect(await node('--eval', program)).toMatch(message);
  expect(labNames()).toEqual([]);
});
