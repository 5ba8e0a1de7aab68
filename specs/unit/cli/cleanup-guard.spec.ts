// Signals that arrive while a command has something to clean up.
import { guardCleanup } from '../../../cli/up/signals.ts';

test('only a second Ctrl-C is reported as a repeat', () => {
  const stop = new AbortController();
  process.once('SIGINT', () => stop.abort());
  let repeats = 0;
  const guard = guardCleanup(stop.signal, () => repeats++);
  try {
    process.emit('SIGINT', 'SIGINT');
    expect([guard.signal.aborted, repeats]).toEqual([true, 0]);
    process.emit('SIGINT', 'SIGINT');
    expect(repeats).toBe(1);
  } finally {
    guard.release();
  }
});
