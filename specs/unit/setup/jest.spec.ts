// Runs Jest with the project's configuration on a few small spec files.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LONG_TAG, SETUP } from './in-node.ts';

const PROJECT = join(SETUP, '..');
let root: string;

beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-jest-')));
  mkdirSync(join(root, 'specs'));
});

afterEach(() => rmSync(root, { recursive: true, force: true }));

/** Runs the files in one process, and returns the results by file name. */
function runJest(files: Record<string, string>, length = '') {
  for (const [path, text] of Object.entries(files)) writeFileSync(join(root, path), text);
  const configText = readFileSync(join(PROJECT, 'jest.config.json'), 'utf8');
  const config = JSON.parse(configText.replaceAll('<rootDir>/setup', SETUP));
  const own = {
    ...config,
    rootDir: root,
    cacheDirectory: join(root, 'cache'),
    transform: {},
    setupFilesAfterEnv: [],
  };
  const jest = join(PROJECT, 'node_modules/jest/bin/jest.js');
  const { stdout } = spawnSync(process.execPath, [jest, '-i', '--json', `--config=${JSON.stringify(own)}`], {
    encoding: 'utf8',
    env: { ...process.env, TROUPE_SPEC_LENGTH: length, NODE_EXTRA_CA_CERTS: '/dev/null' },
  });
  const results: any[] = JSON.parse(stdout).testResults;
  return Object.fromEntries(results.map((result) => [result.name.slice(root.length + 1), result]));
}

test("spec files share the product's modules but not their fixtures, and fail on uncaught errors", () => {
  const spec = `
    const product = require('../product.cjs');
    const fixture = require('./fixture.cjs');
    test('starts clean', async () => {
      expect([productLoads, ++fixture.uses, product.answer(), process.env.LEFT]).toEqual([1, 1, 42, undefined]);
      expect([process.env.NODE_EXTRA_CA_CERTS, process.env.TROUPE_SPEC_CA_CERTS]).toEqual([undefined, '/dev/null']);
      // Promises have an ID only while an async hook runs for each of them.
      await undefined;
      expect(require('node:async_hooks').executionAsyncId()).toBe(0);
      expect(product.storage.run('set', () => product.storage.getStore())).toBe('set');
      jest.spyOn(product, 'answer').mockReturnValue(0);
      process.env.LEFT = 'behind';
    });`;
  const failing = (cause: string) =>
    `test('fails', async () => { ${cause}; await new Promise((resolve) => setTimeout(resolve, 5)); });`;
  const results = runJest({
    'product.cjs': `
      globalThis.productLoads = (globalThis.productLoads ?? 0) + 1;
      exports.answer = () => 42;
      exports.storage = new (require('node:async_hooks').AsyncLocalStorage)();`,
    'specs/fixture.cjs': 'exports.uses = 0;',
    'specs/a.spec.ts': spec,
    'specs/b.spec.ts': spec,
    'specs/thrown.spec.ts': failing(`process.nextTick(() => { throw new Error('uncaught'); })`),
    'specs/rejected.spec.ts': failing(`Promise.reject(new Error('unhandled'))`),
    'specs/mock.spec.ts': `jest.mock('../product.cjs', () => ({}));`,
  });
  expect(results).toMatchObject({
    'specs/a.spec.ts': { status: 'passed' },
    'specs/b.spec.ts': { status: 'passed' },
    'specs/thrown.spec.ts': { status: 'failed', message: expect.stringContaining('uncaught') },
    'specs/rejected.spec.ts': { status: 'failed', message: expect.stringContaining('unhandled') },
    'specs/mock.spec.ts': { status: 'failed', message: expect.stringContaining('use jest.spyOn') },
  });
});

test.each([
  ['short', ['a', 'c']],
  ['long', [`b ${LONG_TAG}`, 'd']],
])('TROUPE_SPEC_LENGTH=%s selects specs by their tag', (length, titles) => {
  const spec = `
    test('a', () => {});
    describe('mixed', () => { test('b ${LONG_TAG}', () => {}); test('c', () => {}); });
    describe('all ${LONG_TAG}', () => { test('d', () => {}); });`;
  // The run of long specs does not load this file, so its spec must count as short.
  const computed = `test(decodeURI('${encodeURI(LONG_TAG)}'), () => {});`;
  const results = runJest({ 'specs/a.spec.ts': spec, 'specs/computed.spec.ts': computed }, length);
  expect(results['specs/computed.spec.ts'].assertionResults).toMatchObject([{ status: 'passed' }]);
  const { assertionResults } = results['specs/a.spec.ts'];
  expect(assertionResults).toMatchObject(titles.map((title) => ({ title, status: 'passed' })));
});
