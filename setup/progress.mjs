// Reports the progress of slow steps: one line when a step starts, its duration when it finishes, and on a terminal a
// live timer in between. It writes to standard error, so that standard output holds only the command's result.
const out = process.stderr;
const CLEAR_LINE = '\r\x1b[K';
/** The maximum length of the timer suffix, ` … 1234 s`. */
const TAIL_LENGTH = 10;
let ticker;

/** Starts a step. The returned function reports that it has finished. */
export function step(text, { ticking = true } = {}) {
  const started = process.hrtime.bigint();
  const seconds = () => Number(process.hrtime.bigint() - started) / 1e9;
  if (ticking && out.isTTY === true) {
    // A line that wraps cannot be overwritten.
    const short = text.slice(0, Math.max(20, (out.columns || 80) - TAIL_LENGTH));
    // Of two steps that run at once, the later one has the timer.
    clearInterval(ticker);
    out.write(`${CLEAR_LINE}${short} …`);
    ticker = setInterval(() => out.write(`${CLEAR_LINE}${short} … ${Math.round(seconds())} s`), 1000);
    ticker.unref();
  } else {
    out.write(`${text} …\n`);
  }
  return (how = 'done') => print(`${text}: ${how} in ${seconds().toFixed(1)} s`);
}

/** Prints one line, replacing the live timer if there is one. */
export function print(text) {
  out.write(`${ticker === undefined ? '' : CLEAR_LINE}${text}\n`);
  clearInterval(ticker);
  ticker = undefined;
}
