// Lets a library finish its work when the process is told to terminate. A listener removes Node's default action, so
// who ends the process depends on the other listeners:
//
// - Without any, this module sends the signal again when the work has finished.
// - The listeners of the package signal-exit act only if they are alone, so they are not counted. They act on
//   that second signal, because their clean-up can break running work: execa's kills its child processes.
// - Any other listener may belong to the program, which then decides. If it sends the signal again to get the default
//   action, that signal is held until the work has finished.
// - signal-exit also acts if the program's listeners have removed themselves before its turn, as those of `once` do.
//   The program may rely on that, so it only gets some time to end by itself.
import { constants } from 'node:os';

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;
const DELIVERY_MS = 1_000;
/** Half of the time after which `docker stop` kills a process. */
const GRACE_MS = 5_000;
/** Global, because copies of this module in several bundles would take each other's listeners for the program's. */
const FIRST_COPY = Symbol.for('troupe.onTermination');
const SIGNAL_EXIT = Symbol.for('signal-exit emitter');

interface Handler {
  /**
   * Gets `isExiting: true` if the process ends as soon as every handler has finished, which can follow a call with
   * `false`. It must not reject.
   */
  terminate(isExiting: boolean): Promise<void>;
  /** True once the program has asked for the work to end. */
  isClosing(): boolean;
  /** The process exits after the signal, and the handler has not been removed. */
  onExit(): void;
}

const waiting = new Set<Handler>();
const signalled = new Set<Handler>();
let stopHolding: (() => void) | undefined;

/** Runs `handler` at the first SIGTERM or SIGINT. Returns a function that removes it. */
export function onTermination(handler: Handler): () => void {
  const global = globalThis as { [FIRST_COPY]?: typeof add };
  global[FIRST_COPY] ??= add;
  return global[FIRST_COPY](handler);
}

function add(handler: Handler): () => void {
  // First, because a `once` listener of the program is no longer counted after it has run.
  if (waiting.size === 0) for (const signal of SIGNALS) process.prependListener(signal, onSignal);
  waiting.add(handler);
  return () => {
    if (waiting.delete(handler) && waiting.size === 0) stopListening();
    if (!signalled.delete(handler) || signalled.size > 0) return;
    process.off('exit', onExit);
    stopHolding?.();
  };
}

function stopListening(): void {
  for (const signal of SIGNALS) process.off(signal, onSignal);
}

function onExit(): void {
  for (const handler of signalled) handler.onExit();
}

function onSignal(signal: NodeJS.Signals): void {
  if (signalled.size === 0) process.on('exit', onExit);
  for (const handler of waiting) signalled.add(handler);
  waiting.clear();
  const isExiting = !hasProgramListener(signal);
  // The listeners of signal-exit, and the hidden one of tsx, run next. They end the process unless they find this one.
  if (isExiting || signalExitListeners() > 0) process.nextTick(stopListening);
  else stopListening();
  if (isExiting) return void finishAndExit(signal);
  holdOwnSignal();
  exitIfSignalExitWould(signal);
  for (const handler of signalled) void handler.terminate(false);
}

function hasProgramListener(signal: NodeJS.Signals): boolean {
  return process.listeners(signal).filter((listener) => listener !== onSignal).length > signalExitListeners();
}

/** Versions 3 and 4 publish these counts, so that their copies recognize each other. */
function signalExitListeners(): number {
  const emitters = [Reflect.get(process, '__signal_exit_emitter__'), Reflect.get(globalThis, SIGNAL_EXIT)];
  return emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0);
}

/** Call it before the other listeners run. signal-exit cannot end the first process of a container. */
function exitIfSignalExitWould(signal: NodeJS.Signals): void {
  const last = process.listeners(signal).at(-1)!;
  process.nextTick(() => {
    const hasRunAlone = !hasProgramListener(signal) && process.listeners(signal).includes(last);
    if (hasRunAlone && process.pid !== 1) setTimeout(() => void finishAndExit(signal), GRACE_MS).unref();
  });
}

/** Wraps `process.kill`, because a listener could not tell the process's own signal from an operator's second one. */
function holdOwnSignal(): void {
  stopHolding?.();
  const { kill } = process;
  let isDispatching = true;
  process.nextTick(() => {
    isDispatching = false;
  });
  const holding: typeof kill = (pid, given = 'SIGTERM') => {
    const signal = SIGNALS.find((name) => name === given || constants.signals[name] === given);
    const isFatal = pid === process.pid && signal && !hasProgramListener(signal);
    // A program that has begun to close, and later kills itself, has decided to wait no longer.
    const isForced = !isDispatching && [...signalled].every((handler) => handler.isClosing());
    if (stopHolding !== stop || !isFatal || isForced) return kill.call(process, pid, given);
    void finishAndExit(signal);
    return true;
  };
  const stop = () => {
    stopHolding = undefined;
    if (process.kill === holding) process.kill = kill;
  };
  stopHolding = stop;
  process.kill = holding;
}

async function finishAndExit(signal: NodeJS.Signals): Promise<void> {
  await Promise.all([...signalled].map((handler) => handler.terminate(true)));
  stopHolding?.();
  // The first process of a container is not ended by a signal that it has no listener for.
  if (process.pid === 1) process.exit(128 + constants.signals[signal]);
  process.kill(process.pid, signal);
  // A signal reaches the remaining listeners only while the event loop runs.
  setTimeout(() => {}, DELIVERY_MS);
}
