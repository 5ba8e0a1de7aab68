// Runs programs with argument lists, never through a shell, and forwards this process's signals to them. After a signal
// no further program starts, and the setup unwinds and removes its temporary files.
import { spawn } from 'node:child_process';

const MAX_OUTPUT_LENGTH = 256 * 1024;
const KILL_AFTER_MS = 10_000;
const PIPE_CLOSE_TIMEOUT_MS = 2_000;
const children = new Set();
let stoppedBy;

/** A problem that the user can fix. Only its message is printed. */
export class SetupProblem extends Error {}

/** The setup was stopped by a signal. */
export class Stopped extends Error {
  constructor(signal) {
    super(`stopped by ${signal}`);
    this.signal = signal;
  }
}

/** Forwards SIGINT, SIGTERM and SIGHUP to the children from now on. A terminal already sends SIGINT to all of them. */
export function passSignals() {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(signal, () => {
      stoppedBy = stoppedBy || signal;
      if (signal === 'SIGINT' && process.stdin.isTTY) return;
      for (const child of children) child.kill(signal);
    });
  }
}

/** The signal that has stopped the setup, if any. */
export const stopSignal = () => stoppedBy;

/**
 * Runs a program to completion and resolves to `{code, signal, output, late}`. With `quiet`, its output is captured
 * instead of printed. With `boundMs`, it is terminated on timeout and `late` is true. A `shielded` program receives no
 * signals, which dpkg requires. A missing program yields code 127.
 */
export async function run(program, args, options) {
  const result = await runLast(program, args, options);
  if (stoppedBy) throw new Stopped(stoppedBy);
  return result;
}

/**
 * Like `run`, for the final program of the setup. After a signal it resolves to that program's exit code instead of
 * throwing.
 */
export function runLast(program, args, { cwd, env, quiet = false, shielded = false, boundMs } = {}) {
  if (stoppedBy) return Promise.reject(new Stopped(stoppedBy));
  return new Promise((resolve) => {
    const child = spawn(program, args, {
      cwd,
      env: { ...process.env, ...env },
      // In its own session, the child does not receive the terminal's Ctrl-C.
      detached: shielded,
      stdio: quiet ? ['ignore', 'pipe', 'pipe'] : 'inherit',
    });
    if (!shielded) children.add(child);
    let output = '';
    let late = false;
    const capture = (chunk) => {
      output = (output + chunk).slice(-MAX_OUTPUT_LENGTH);
    };
    for (const stream of quiet ? [child.stdout, child.stderr] : [])
      stream.setEncoding('utf8').on('data', capture);
    const timers = [];
    if (boundMs !== undefined) {
      const kill = () => timers.push(setTimeout(() => child.kill('SIGKILL'), KILL_AFTER_MS));
      timers.push(
        setTimeout(() => {
          late = true;
          child.kill('SIGTERM');
          kill();
        }, boundMs),
      );
    }
    let ended = false;
    const end = (code, signal) => {
      if (ended) return;
      ended = true;
      for (const timer of timers) clearTimeout(timer);
      children.delete(child);
      resolve({ code, signal, output, late });
    };
    child.once('error', (error) => {
      capture(error.message);
      end(127, null);
    });
    child.once('close', end);
    // A service that a package started may hold the pipes open after the installation has finished.
    child.once('exit', (code, signal) => timers.push(setTimeout(end, PIPE_CLOSE_TIMEOUT_MS, code, signal)));
  });
}
