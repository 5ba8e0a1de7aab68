// `npm install --global` from a git URL, with the real npm and Troupe's `prepare` script. The package is a small stand-in
// whose build only reports success. install.spec.ts covers the real build.
import { execFileSync } from 'node:child_process';
import { cpSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { INSTALL_TIMEOUT_MS, npmEnvironment } from '../support/installed-package.ts';

const MANIFEST = {
  name: 'troupe',
  version: '1.0.0',
  bin: { troupe: 'dist/main.cjs' },
  files: ['dist'],
  scripts: { prepare: 'node setup/prepare.mjs' },
  dependencies: { 'ipaddr.js': '2.5.0' },
  peerDependencies: { xstate: '^5.31.0' },
  devDependencies: { commander: '14.0.3', xstate: '5.33.3' },
};
const COMMAND = `#!/usr/bin/env node
console.log(require('ipaddr.js').parse('::1').kind(), typeof require('xstate').createMachine);`;
const BUILD = `import { mkdirSync, writeFileSync } from 'node:fs';
export const TOOLS = { tsc: 'node_modules/commander/index.js' };
export function ensureBuilt(root) {
  mkdirSync(root + '/dist', { recursive: true });
  writeFileSync(root + '/dist/main.cjs', ${JSON.stringify(COMMAND)});
  return true;
}`;

let work: string;
beforeAll(() => {
  work = mkdtempSync(join(tmpdir(), 'troupe-global-'));
});
afterAll(() => rmSync(work, { recursive: true, force: true }));

function shell(script: string): string {
  const inherited = Object.entries(npmEnvironment()).filter(
    ([name]) => !/^(GIT_|npm_config_local_prefix)/.test(name),
  );
  const env = {
    ...Object.fromEntries(inherited),
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
  };
  return execFileSync('sh', ['-ec', script], { cwd: work, env, encoding: 'utf8', stdio: 'pipe' });
}

test(
  'installs a working command with its dependencies, and without the tools of the build',
  () => {
    const sources = join(work, 'sources');
    mkdirSync(sources);
    cpSync(resolve(import.meta.dirname, '../../setup'), join(sources, 'setup'), { recursive: true });
    writeFileSync(join(sources, 'setup/build.mjs'), BUILD);
    writeFileSync(join(sources, 'package.json'), JSON.stringify(MANIFEST));
    shell(`cd sources
      npm install --package-lock-only --ignore-scripts
      git init -q && git add -A
      git -c user.name=spec -c user.email=spec@example.invalid commit -q --no-gpg-sign -m 'Add sources'`);
    shell(`npm install --global --prefix '${work}/prefix' 'git+file://${sources}'`);
    const installed = join(work, 'prefix/lib/node_modules/troupe');
    expect(lstatSync(installed).isDirectory()).toBe(true);
    expect(readdirSync(join(installed, 'node_modules'))).toEqual(['ipaddr.js', 'xstate']);
    expect(shell('prefix/bin/troupe')).toBe('ipv6 function\n');
  },
  INSTALL_TIMEOUT_MS,
);
