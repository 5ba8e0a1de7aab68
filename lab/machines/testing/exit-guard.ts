// Fails a process that ends before its test has received the verdict of a lab.
import { writeSync } from 'node:fs';
import { runInThisContext } from 'node:vm';
import { VERDICTS } from '../../reports/verdict.ts';

/** Returns a function that ends the guard. */
export function guardExit(lab: string): () => void {
  // Jest gives a test a copy of `process`, which emits no events.
  const real: NodeJS.Process = runInThisContext('process');
  const { word, exitCode } = VERDICTS.untested;
  // Jest mutes `process.stderr` before it exits.
  const say = (): void =>
    void writeSync(2, `${word}: the process has ended before the lab ${lab} was stopped: await lab.stop()\n`);
  const fail = (code: number): void => {
    if (code !== 0) return;
    real.exitCode ||= exitCode;
    say();
  };
  // Test runners end their workers with SIGTERM. This listener is the first and runs once, so others do not count it.
  const terminate = (): void => {
    try {
      say();
    } finally {
      if (real.listenerCount('SIGTERM') === 0) real.kill(real.pid, 'SIGTERM');
    }
  };
  real.on('exit', fail).prependOnceListener('SIGTERM', terminate);
  return () => void real.off('exit', fail).off('SIGTERM', terminate);
}
