// Bundles the command and the dashboard's page straight from the sources. The demo runs nothing else, so it does without
// the compiler, the library and the declarations, which take most of the time of a whole build.
import { rmSync } from 'node:fs';
import { join } from 'node:path';

const COMMAND = {
  entryPoints: {
    main: 'cli/main.ts',
    'dns-standby': 'daemon/dns/main.ts',
    'nats-proxy': 'daemon/nats-proxy/main.ts',
    'task-worker': 'daemon/worker/task-worker.ts',
  },
  outdir: 'dist/bin',
  platform: 'node',
  target: 'node20',
  splitting: true,
  // Bundled CommonJS dependencies call `require`.
  banner: {
    js: "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);",
  },
};

const PAGE = {
  entryPoints: ['main.tsx', 'main.css', 'index.html', 'icon.svg'].map((name) => `dashboard/app/${name}`),
  outdir: 'dist/web',
  target: 'es2022',
  loader: { '.html': 'copy', '.svg': 'copy' },
};

/** Resolves to false if the sources have errors, which esbuild prints. */
export async function bundleForDemo(root) {
  // esbuild is missing until the dependencies are installed.
  const { build, stop } = await import('esbuild');
  rmSync(join(root, COMMAND.outdir), { recursive: true, force: true });
  const shared = { absWorkingDir: root, bundle: true, format: 'esm', logLevel: 'error' };
  const results = await Promise.allSettled(
    [COMMAND, PAGE].map((options) => build({ ...shared, ...options })),
  );
  await stop();
  return results.every(({ status }) => status === 'fulfilled');
}
