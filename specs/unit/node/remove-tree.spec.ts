// Deleting trees that a pod wrote.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { removeLocalTree } from '../../../drivers/files/real-remove-tree.ts';

test.each([
  ['a few files', 'mkdir -p a/b; touch a/b/c; mkfifo pipe', false],
  ['many files', 'seq 200 | xargs touch', true],
  ['a large file', 'truncate -s 1G file', true],
  ['a name that is not UTF-8', `touch "$(printf '\\377')"`, true],
  ['a path that is too long', `mkdir -p ${`${'d'.repeat(200)}/`.repeat(30)}`, true],
])('deletes a tree with %s, and starts a process only if it must', async (_, script, startsRm) => {
  const root = mkdtempSync(`${tmpdir()}/troupe-tree-`);
  const prepare = `mkdir -p tree outside/kept; cd tree; ln -s ../outside link; ${script}`;
  execFileSync('sh', ['-ec', prepare], { cwd: root });
  writeFileSync(`${root}/rm`, `#!/bin/sh\ntouch ${root}/started; exec /bin/rm "$@"`, { mode: 0o755 });
  process.env.PATH = `${root}:${process.env.PATH}`;
  for (let twice = 0; twice < 2; twice += 1) await removeLocalTree(`${root}/tree`);
  expect([existsSync(`${root}/tree`), existsSync(`${root}/started`)]).toEqual([false, startsRm]);
  expect(readdirSync(`${root}/outside`)).toEqual(['kept']);
  rmSync(root, { recursive: true });
});
