// Copies with the GNU tar of this computer in the place of a container's. The system specs use that of BusyBox.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { PassThrough } from 'node:stream';
import { download, type Remote, upload } from '../../../client/copy/transfer.ts';
import type { RemoteProcess } from '../../../client/index.ts';

async function run([program, ...args]: readonly string[]): Promise<RemoteProcess> {
  const child = spawn(program!, args);
  return {
    stdin: {
      write: async (bytes: Uint8Array) => child.stdin.write(bytes),
      end: async () => child.stdin.end(),
    },
    stdout: child.stdout.pipe(new PassThrough()),
    stderr: child.stderr.pipe(new PassThrough()),
    exit: once(child, 'exit').then(([code]) => code),
    [Symbol.asyncDispose]: async () => child.kill(),
  } as unknown as RemoteProcess;
}

test.each(['a\\nb', '--help', '*', 'two\nlines', 'é'.repeat(100)])('the name %j stays text', async (name) => {
  const root = mkdtempSync(`${tmpdir()}/troupe-files-`);
  const path = `${root}/${name}/${name}`;
  const remote: Remote = { path, operation: 'cp', run, onBytes() {}, onSkipped() {}, onStderr() {} };
  try {
    mkdirSync(`${root}/${name}`);
    writeFileSync(`${root}/source`, 'content');
    expect([await upload(`${root}/source`, path, remote), await download(remote, `${root}/back`)]).toEqual([
      0, 0,
    ]);
    expect(readFileSync(`${root}/back`, 'utf8')).toBe('content');
  } finally {
    rmSync(root, { recursive: true });
  }
});
