// Who ends a process after SIGTERM, and when. specs/system/frameworks.spec.ts has the real listeners of other packages.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from '@swc/core';

const { code: MODULE } = transformSync(
  readFileSync(join(import.meta.dirname, '../../../messaging/system/termination.ts'), 'utf8'),
  { swcrc: false, jsc: { target: 'es2022', parser: { syntax: 'typescript' } }, module: { type: 'commonjs' } },
);

/** Like the last replica, an app closes only if the process ends or the program asks. Each loads its own copy. */
const PROGRAM = `
  const say = (word) => fs.writeSync(1, word + ' ');
  const raise = () => process.kill(process.pid, 'SIGTERM');
  const { kill } = process;
  const setTimeout = (then, ms = 0) => globalThis.setTimeout(then, ms / 10);
  const signalFromOutside = () => kill(process.pid, 'SIGTERM');
  function open(work = () => require('node:timers/promises').setTimeout(20)) {
    const exports = {};
    ${MODULE}
    const alive = setInterval(() => {}, 1000);
    let closed;
    const close = () => (closed ??= work().then(() => (say('drained'), clearInterval(alive), remove())));
    const terminate = async (isExiting) => isExiting && close();
    const remove = exports.onTermination({ terminate, isClosing: () => !!closed, onExit: () => say('warned') });
    return close;
  }
  const endless = (then) => () => new Promise(() => setTimeout(then));
  let afterHook = raise;
  function hook() {
    if (process.listenerCount('SIGTERM') > 1) return;
    process.off('SIGTERM', hook);
    say('hook');
    afterHook();
  }
  function signalExit() {
    globalThis[Symbol.for('signal-exit emitter')] = { count: 1 };
    process.on('SIGTERM', hook);
  }`;

test.each([
  ['no other listener', 'open()', 'drained SIGTERM'],
  ['two copies of the module', 'open(); open()', 'drained drained SIGTERM'],
  ['signal-exit', 'signalExit(); open()', 'drained hook SIGTERM'],
  ['a hook of signal-exit that closes the app itself', 'signalExit(); afterHook = open()', 'drained hook 0'],
  ["signal-exit and the program's listener", "process.once('SIGTERM', open()); signalExit()", 'drained 0'],
  [
    'signal-exit after a once listener that leaves the app open',
    "open(); process.once('SIGTERM', () => {}); signalExit()",
    'drained hook SIGTERM',
  ],
  [
    'signal-exit after a once listener that leaves a server open',
    "setInterval(() => {}, 1000); process.once('SIGTERM', open()); signalExit()",
    'drained hook SIGTERM',
  ],
  [
    'signal-exit before a slow once listener',
    "const close = open(); signalExit(); process.once('SIGTERM', () => setTimeout(close, 7000))",
    'drained 0',
  ],
  [
    'signal-exit after a slow listener that stays',
    "const close = open(); process.on('SIGTERM', () => setTimeout(close, 7000)); signalExit()",
    'drained 0',
  ],
  ['a hook that acts if it is alone', "process.on('SIGTERM', hook); open()", 'hook drained SIGTERM'],
  [
    "that hook and the program's listener",
    "process.once('SIGTERM', open()).on('SIGTERM', hook)",
    'hook drained SIGTERM',
  ],
  [
    'a listener that sends it again later',
    "open(); process.once('SIGTERM', () => setTimeout(raise))",
    'drained SIGTERM',
  ],
  ['a listener that exits', "open(); process.on('SIGTERM', () => process.exit(3))", 'warned 3'],
  [
    'a listener that closes the app, and finds process.kill restored',
    "const close = open(); process.on('SIGTERM', () => close().then(() => say(process.kill === kill)))",
    'drained true 0',
  ],
  ['a listener that gives up closing', "process.once('SIGTERM', open(endless(raise)))", 'SIGTERM'],
  ['a second signal', 'open(endless(signalFromOutside))', 'SIGTERM'],
  ['a second signal and signal-exit', 'signalExit(); open(endless(signalFromOutside))', 'hook SIGTERM'],
])('SIGTERM with %s', (_, code, expected) => {
  const options = { encoding: 'utf8', timeout: 60_000, killSignal: 'SIGKILL' } as const;
  const program = `${PROGRAM}; ${code}; signalFromOutside()`;
  const { stdout, stderr, status, signal } = spawnSync(process.execPath, ['-e', program], options);
  expect(`${stderr}${stdout}${signal ?? status}`).toBe(expected);
});
