// Follows a program and its subprocesses with strace, which also shows sockets and files that are open only briefly.
import { execFile } from 'node:child_process';
import { createReadStream, statSync, truncateSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Target } from './descriptors.ts';

const MAX_FILE_BYTES = 16 * 2 ** 20;
const SOCKET_CALLS = 'connect sendto sendmsg sendmmsg'.split(' ');
const OPEN_CALLS = 'open openat openat2'.split(' ');
const CHANGE_CALLS =
  'creat truncate mkdir mkdirat rename renameat renameat2 link linkat symlink symlinkat unlink unlinkat'.split(
    ' ',
  );
const CALLS = [...SOCKET_CALLS, ...OPEN_CALLS, ...CHANGE_CALLS].map((name) => `?${name}`);
/** With -D the program stays the test's own child. -s0 leaves payloads out, and a status keeps a call on one line. */
const FLAGS = [
  '-DfqqyA',
  '-s0',
  '--seccomp-bpf',
  '-esignal=none',
  '-estatus=successful,failed',
  `-etrace=${CALLS}`,
];

/** Whether strace is installed, and the system lets it trace. */
export const canTrace = (env: NodeJS.ProcessEnv = {}): Promise<boolean> =>
  new Promise((done) => {
    const options = { env: { ...process.env, ...env }, timeout: 60_000 };
    execFile('strace', [...FLAGS, '/bin/sh', '-c', ': > /dev/null'], options, (error, _, output) =>
      done(!error && output.includes('O_WRONLY')),
    );
  });

const unescaped = (text: string): string =>
  Buffer.from(
    text.replace(/\\([0-7]{1,3}|["\\])/g, (_, code: string) =>
      /\d/.test(code) ? String.fromCharCode(Number.parseInt(code, 8)) : code,
    ),
    'latin1',
  ).toString();

/** What one line of strace's output has reached or changed. */
export function targetOf(line: string, cwd: string): Target | undefined {
  const [, call = '', args = '', result = ''] = /^\d+ +(\w+)\((.*)\) += (.*)$/.exec(line) ?? [];
  const hasFailed = /^-1 (?!EINPROGRESS)/.test(result);
  if (SOCKET_CALLS.includes(call)) {
    const [, port, host] = /port=htons\((\d+)\).*?"([^"]+)"/.exec(args) ?? [];
    if (host)
      return {
        sort: 'socket',
        name: `${host.includes(':') ? `[${host}]` : host}:${port}`,
        port: Number(port),
      };
    const [, abstract, path] = /sun_path=(@?)"([^"]*)"/.exec(args) ?? [];
    return path && !hasFailed ? { sort: 'socket', name: abstract + unescaped(path) } : undefined;
  }
  if (hasFailed || !(CHANGE_CALLS.includes(call) || /\bO_(WRONLY|RDWR|CREAT)\b/.test(args))) return undefined;
  const [, directory = '', path] = [...args.matchAll(/(?:<([^>]*)>, )?"((?:[^"\\]|\\.)*)"/g)].at(-1) ?? [];
  return path ? { sort: 'file', name: resolve(cwd, unescaped(directory), unescaped(path)) } : undefined;
}

export class Trace {
  /** The words before the program's command line. */
  readonly prefix: readonly string[];
  readonly #file: string;
  readonly #cwd: string;
  #position = 0;
  #rest = '';

  constructor(file: string, cwd = '.') {
    this.#file = file;
    this.#cwd = cwd;
    this.prefix = ['strace', ...FLAGS, '-o', file, '--'];
  }

  get #isRead(): boolean {
    return (statSync(this.#file, { throwIfNoEntry: false })?.size ?? 0) === this.#position;
  }

  /** The targets since the last call. */
  async *read(): AsyncGenerator<Target> {
    if (this.#isRead) return;
    for await (const chunk of createReadStream(this.#file, { start: this.#position, encoding: 'latin1' })) {
      this.#position += chunk.length;
      const lines = `${this.#rest}${chunk}`.split('\n');
      this.#rest = lines.pop()!;
      yield* lines.flatMap((line) => targetOf(line, this.#cwd) ?? []);
    }
    if (this.#position < MAX_FILE_BYTES || !this.#isRead) return;
    // strace appends, so it continues at the start of the emptied file.
    truncateSync(this.#file);
    this.#position = 0;
  }
}
