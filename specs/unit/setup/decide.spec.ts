import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { inNode, SETUP } from './in-node.ts';

const decisions = require('../../../setup/decide.mjs');
const decide = (name: string, ...args: unknown[]) => decisions[name](...args) ?? null;

test('runs in plain Node.js', () => {
  expect(inNode('decide.mjs', 'nodeProblem', 'v18.19.1')).toContain('is needed');
});

test('rejects an old Node.js version and names the required one', () => {
  expect(decide('nodeProblem', 'v18.19.1')).toBe(
    'Node.js 20.11 or newer is needed, this is v18.19.1; see https://nodejs.org/en/download',
  );
  expect(decide('nodeProblem', 'v20.10.0')).toContain('this is v20.10.0');
  expect(decide('nodeProblem', 'v20.11.0')).toBeNull();
  expect(decide('nodeProblem', 'v22.1.0')).toBeNull();
});

test('rejects an unknown command and lists the valid ones', () => {
  expect(decide('commandProblem', 'tests')).toBe(
    'unknown command "tests"; use npm run with one of demo, chaos, check, test, test:core, test:containers, test:package, test:system, bench',
  );
  expect(decide('commandProblem')).toContain('no command given');
  expect(decide('commandProblem', 'bench')).toBeNull();
});

describe('node_modules', () => {
  const lock = (version: string) =>
    JSON.stringify({
      packages: {
        '': { version: '1.0.0' },
        'node_modules/a': { version },
        'node_modules/mac-only': { version: '1.0.0', optional: true },
      },
    });
  const hidden = JSON.stringify({ packages: { 'node_modules/a': { version: '1.0.0' } } });
  const fresh = (given: object) =>
    decide('modulesFresh', { lockText: lock('1.0.0'), lockDigest: 'D', hiddenText: hidden, ...given });

  test('are fresh when the stamp names the lock file or npm installed the same versions', () => {
    expect(fresh({ lockText: lock('2.0.0'), stamp: 'D' })).toBe(true);
    expect(fresh({})).toBe(true);
  });

  test('are stale when missing, half installed, of another version or lacking a package', () => {
    expect(fresh({ hiddenText: undefined, stamp: 'D' })).toBe(false);
    expect(fresh({ lockText: lock('2.0.0'), stamp: 'other' })).toBe(false);
    expect(fresh({ hiddenText: '{"packages": {}}' })).toBe(false);
    expect(fresh({ hiddenText: '{' })).toBe(false);
  });
});

describe('Debian packages', () => {
  const packages = [
    { name: 'containerd', provides: ['containerd'] },
    { name: 'cni', provides: ['/usr/lib/cni/bridge', '/usr/lib/cni/portmap'] },
    { name: 'gone', provides: ['gone'] },
  ];
  const missing = (dpkgOutput: string, provided: string[]) =>
    decide('missingPackages', { packages, dpkgOutput, provided }).map(({ name }: { name: string }) => name);

  test('count as present if dpkg has them installed or their programs exist', () => {
    expect(missing('cni installed\ngone config-files\n', ['containerd'])).toEqual(['gone']);
    expect(missing('', ['/usr/lib/cni/bridge'])).toEqual(['containerd', 'cni', 'gone']);
    expect(missing('containerd not-installed\ncni installed\ngone installed', ['containerd'])).toEqual([]);
  });

  test('count as missing if dpkg has them half installed, even when their programs exist', () => {
    expect(missing('containerd unpacked\ncni installed\ngone installed', ['containerd'])).toEqual([
      'containerd',
    ]);
    expect(missing('containerd half-configured\ncni installed\ngone installed', [])).toEqual(['containerd']);
  });

  test('are installed without removing other packages', () => {
    expect(decide('installArguments', ['a', 'b'])).toEqual([
      'install',
      '-y',
      '--no-install-recommends',
      '--no-remove',
      '-q',
      '-o',
      'DPkg::Lock::Timeout=120',
      '-o',
      'Acquire::Retries=2',
      'a',
      'b',
    ]);
  });

  test('that cannot be installed are reported in one line with a fix', () => {
    expect(decide('installProblem', { names: ['a', 'b'], root: false, debian: true })).toBe(
      'Debian packages are missing; as root run: apt-get install -y --no-install-recommends a b',
    );
    expect(decide('installProblem', { names: ['a'], root: true, debian: false })).toBe(
      'missing on this machine: a; it has no apt-get, so install these by its own means and run again',
    );
    expect(decide('installProblem', { names: ['a'], root: true, debian: true })).toBeNull();
  });

  test('report a failed apt-get in one line with its first error', () => {
    const update = 'Err:1 http://x bookworm\nW: Failed to fetch http://x  Temporary failure resolving x\n';
    const install = 'E: Unable to locate package a\nE: No installation candidate\n';
    expect(decide('aptProblem', { names: ['a'], update, install })).toBe(
      'Debian packages not installed (Failed to fetch http://x  Temporary failure resolving x); the package ' +
        'server cannot be reached: connect this machine, or install by hand: apt-get install -y a',
    );
    expect(
      decide('aptProblem', { names: ['a', 'b'], update: '', install: 'E: dpkg was interrupted\n' }),
    ).toBe(
      'Debian packages not installed (dpkg was interrupted); fix that, then run: apt-get install -y a b',
    );
    expect(decide('aptProblem', { names: ['a'], update: '', install: '' })).toContain('(apt-get failed)');
  });

  test('each have a reason and a way to detect them in debian.json', () => {
    const table = JSON.parse(readFileSync(join(SETUP, 'debian.json'), 'utf8'));
    const names = table.packages.map(({ name }: { name: string }) => name);
    expect(new Set(names).size).toBe(names.length);
    expect(names).toEqual(
      expect.arrayContaining(['nats-server', 'containerd', 'crun', 'nftables', 'conntrack']),
    );
    for (const row of table.packages) {
      expect(row.why).toMatch(/^[a-z].{8,}[^.]$/);
      expect(row.provides.length).toBeGreaterThan(0);
    }
  });
});

test("hides npm's warnings and keeps its errors", () => {
  const output = 'npm warn Unknown user config "x".\nnpm error code ENOTFOUND\nnpm warn deprecated a@1\n';
  expect(decide('npmOutput', output)).toBe('npm error code ENOTFOUND');
});

test("converts a child's exit status to a shell exit code", () => {
  expect(decide('exitCodeOf', { code: 3, signal: null })).toBe(3);
  expect(decide('exitCodeOf', { code: null, signal: 'SIGTERM' })).toBe(143);
  expect(decide('exitCodeOf', { signal: 'SIGINT' })).toBe(130);
  expect(decide('exitCodeOf', { code: null })).toBe(1);
});

describe('a test run', () => {
  const types = { name: 'types', passed: 1, failed: 0, skipped: 0 };

  test('sums the results of its parts', () => {
    const unit = { name: 'specs/unit', passed: 41, failed: 2, skipped: 0 };
    expect(decide('summaryOf', [types, unit], false)).toEqual({
      lines: ['failed in specs/unit: 2'],
      last: '42 passed, 2 failed',
      code: 1,
    });
    expect(decide('summaryOf', [types], false)).toEqual({ lines: [], last: '1 passed, 0 failed', code: 0 });
    expect(decide('summaryOf', [], false).code).toBe(1);
  });

  test('counts skipped specs as failed unless a filter was given', () => {
    const unit = { name: 'specs/unit', passed: 1, failed: 0, skipped: 3 };
    expect(decide('summaryOf', [unit], false).last).toBe('1 passed, 3 failed');
    expect(decide('summaryOf', [unit], true)).toEqual({ lines: [], last: '1 passed, 0 failed', code: 0 });
  });

  test('counts unloadable files, crashed runs and timed-out runs as failures', () => {
    const name = 'specs/unit';
    const result = { passed: 5, failed: 1, skipped: 0, brokenFiles: 2 };
    const clean = { passed: 5, failed: 0, skipped: 0, brokenFiles: 0 };
    expect(decide('jestPart', { name, result, code: 1 })).toEqual({ name, passed: 5, failed: 3, skipped: 0 });
    expect(decide('jestPart', { name, code: 7 })).toMatchObject({ passed: 0, failed: 1 });
    expect(decide('jestPart', { name, result: clean, code: 0, late: 'late' })).toMatchObject({ failed: 1 });
    expect(decide('jestPart', { name, result: clean, code: 1 })).toMatchObject({ passed: 5, failed: 1 });
    expect(decide('jestPart', { name, result: clean, code: 0 })).toMatchObject({ passed: 5, failed: 0 });
  });

  test('`npm test` runs only the folders that need nothing but Node.js', () => {
    const files = [
      'specs/unit/a/b.spec.ts',
      'specs/system/c.spec.ts',
      'specs/sim/d.spec.ts',
      'specs/exclusive/f.spec.ts',
      'specs/kernel/g.spec.ts',
      'specs/conformance/h.spec.ts',
      'specs/support/e.ts',
    ];
    expect(decide('nodeFolders', files)).toEqual(['conformance', 'sim', 'unit']);
  });
});

test('uses KVM if the processor supports it, and software emulation otherwise', () => {
  expect(decide('acceleratorsOf', 'flags\t\t: fpu svm sse4a\nmodel name : x')).toEqual([
    '-accel',
    'kvm',
    '-accel',
    'tcg',
  ]);
  const tcg = ['-accel', 'tcg,thread=single', '-icount', 'shift=1'];
  for (const text of ['', 'flags\t\t: fpu vme\nbugs : svm_x', 'vmx flags\t: fpu']) {
    expect(decide('acceleratorsOf', text)).toEqual(tcg);
  }
});
