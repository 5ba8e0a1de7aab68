// What npm installs with the package. specs/support/installed-package.ts installs it with --engine-strict.
import { readFileSync } from 'node:fs';

const manifest = JSON.parse(readFileSync('package.json', 'utf8'));
const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'));

/** The oldest version that `engines` accepts, as one number. */
function oldestNode(engines?: { node?: string }): number {
  const versions = (engines?.node ?? '0').split('||').map((range) => {
    const [, major = 0, minor = 0] = /(\d+)(?:\.(\d+))?/.exec(range) ?? [];
    return Number(major) * 1_000 + Number(minor);
  });
  return Math.min(...versions);
}

test('each installed dependency has a range that accepts its fixes', () => {
  const ranges = Object.entries<string>(manifest.dependencies);
  expect(ranges.filter(([, range]) => !/^\^(?!0\.0\.)\d+\.\d+\.\d+$/.test(range))).toEqual([]);
});

test('no installed dependency needs a newer Node.js than the package does', () => {
  const installed = Object.entries<{ dev?: true; engines?: object }>(packages).filter(([, { dev }]) => !dev);
  expect(installed.length).toBeGreaterThan(Object.keys(manifest.dependencies).length);
  const newer = installed.filter(([, { engines }]) => oldestNode(engines) > oldestNode(manifest.engines));
  expect(newer.map(([path]) => path)).toEqual([]);
});
