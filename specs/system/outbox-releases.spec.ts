// The seeded simulation of messages between actors, with services that run the code of the last release.
// `SEEDS=20` runs more seeds.
import { execFileSync } from 'node:child_process';
import { realpathSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { type OutboxService, simulateOutbox } from '../sim/support/outbox-simulation.ts';
import { npmEnvironment } from '../support/installed-package.ts';

const seeds = Array.from({ length: Number(process.env.SEEDS ?? 2) }, (_, index) => index + 1);
let former: OutboxService;

/** The simulated ports throw this release's errors, so both releases share that one module. */
const importsFrom = (dist: string): Plugin => ({
  name: 'last-release',
  setup({ onResolve }) {
    onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
      const file = resolve(resolveDir, path);
      if (file === join(dist, 'schemas/errors.js'))
        return { path: resolve('schemas/errors.ts'), external: true };
      const source = relative('.', file);
      if (!file.endsWith('.ts') || source.startsWith('specs/')) return undefined;
      return { path: join(dist, source.replace(/\.ts$/, '.js')) };
    });
  },
});

beforeAll(async () => {
  const checkout = execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() });
  const dist = realpathSync(join(String(checkout).trim(), 'dist'));
  const outfile = resolve('node_modules/.cache/former-outbox-service.cjs');
  const filename = join(dist, 'library/index.js');
  const meta = { filename, dirname: join(dist, 'library'), url: pathToFileURL(filename) };
  await build({
    entryPoints: ['specs/sim/support/outbox-service.ts'],
    bundle: true,
    platform: 'node',
    target: 'node20',
    packages: 'external',
    define: { 'import.meta': JSON.stringify(meta) },
    plugins: [importsFrom(dist)],
    outfile,
  });
  former = await import(outfile);
}, 480_000);

describe.each(['mixed', 'rollback'] as const)('[long] %s', (plan) => {
  test.each(seeds)('seed %d applies each message once and in order', async (seed) => {
    const startKindHosts = jest.fn(former.startKindHosts);
    expect(await simulateOutbox(seed, 30, { former: { ...former, startKindHosts }, plan })).toEqual([]);
    const starts = await Promise.allSettled(startKindHosts.mock.results.map(({ value }) => value));
    expect(starts.map(({ status }) => status)).toContain('fulfilled');
  });
});
