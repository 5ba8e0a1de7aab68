// Presses Tab in bash, zsh and fish, with the scripts of `troupe completion`, and checks the command that then runs.
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

const MAIN = resolve(import.meta.dirname, '../../dist/bin/main.js');
/** Any string is the ID of an actor. */
const NAME = 'a:$(touch>evaluated);`b`*';

/** Completes with the built command, but has one object without a cluster. Records any other command line. */
const TROUPE = `#!/bin/sh
case "$*" in
  '__complete get carts '*) printf '%s\\t\\n' '${NAME}' ;;
  __complete* | completion*) exec '${process.execPath}' '${MAIN}' "$@" ;;
  *) printf '%s|' "$@" >> ran; echo >> ran ;;
esac`;

/** Types its other arguments into the shell that the first one starts, on a terminal. */
const TYPIST = `zmodload zsh/zpty
zpty shell $1; shift
for line in "$@" exit; do zpty -w shell "$line"; done
zpty -r shell`;

const LINES = [
  ['troupe appl\t', 'apply|'],
  ['troupe up --det\t', 'up|--detach|'],
  ['troupe --cluster=lab sim ch\t', '--cluster=lab|sim|check|'],
  ['troupe apply -f we\t', 'apply|-f|web.yaml|'],
  ['troupe get carts \t', `get|carts|${NAME}|`],
  ['troupe get carts a:\t', `get|carts|${NAME}|`],
] as const;

test.each([
  ['bash', 'bash --norc -i', 'source <(troupe completion bash)'],
  ['zsh', 'zsh -f -i', 'autoload compinit; compinit -u -D; source <(troupe completion zsh)'],
  ['fish', 'fish --no-config -i', 'troupe completion fish | source'],
])('%s completes commands, flags, files and names', async (_shell, start, setUp) => {
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-completion-'));
  try {
    writeFileSync(join(cwd, 'troupe'), TROUPE, { mode: 0o755 });
    writeFileSync(join(cwd, 'web.yaml'), '');
    const env = { PATH: `${cwd}:${process.env.PATH}`, HOME: cwd, TERM: 'xterm' };
    const typed = [setUp, ...LINES.map(([line]) => line)];
    await promisify(execFile)('zsh', ['-fc', TYPIST, 'typist', start, ...typed], {
      cwd,
      env,
      timeout: 120_000,
    });
    expect(readFileSync(join(cwd, 'ran'), 'utf8')).toBe(LINES.map(([, ran]) => `${ran}\n`).join(''));
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
});
