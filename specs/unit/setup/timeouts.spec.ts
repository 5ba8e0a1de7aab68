// TROUPE_SPEC_TIMEOUT_FACTOR extends Jest's timeouts, in a real Jest run.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SETUP } from './in-node.ts';

const SPEC = `const wait = () => new Promise((resolve) => setTimeout(resolve, 50));
describe('slow', () => {
  beforeAll(wait, 1);
  test('own timeout', wait, 1);
  test('default timeout', wait);
});`;

test('the factor applies to hooks, and to tests with and without a timeout of their own', () => {
  const root = mkdtempSync(join(tmpdir(), 'troupe-timeouts-'));
  try {
    mkdirSync(join(root, 'specs'));
    writeFileSync(join(root, 'specs/a.spec.js'), SPEC);
    const config = {
      rootDir: root,
      transform: {},
      testTimeout: 1,
      testEnvironment: join(SETUP, 'jest-environment.cjs'),
      runtime: join(SETUP, 'jest-runtime.cjs'),
    };
    const argv = [join(SETUP, '../node_modules/jest/bin/jest.js'), '-i', '--config', JSON.stringify(config)];
    const env = { TROUPE_SPEC_TIMEOUT_FACTOR: '60000' };
    expect(spawnSync(process.execPath, argv, { cwd: root, env, encoding: 'utf8' }).stderr).toContain(
      'Tests:       2 passed, 2 total',
    );
  } finally {
    rmSync(root, { recursive: true });
  }
});
