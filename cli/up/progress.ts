// Reports progress on standard error. A step that lasts longer than a second is shown repeatedly with its elapsed time.
// A faster step prints only its result line.

import type { Output, Step } from '../../daemon/reporting.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';
import { CLEAR_LINE } from '../print/printable.ts';

const FIRST_MS = 1_000;
/** Updates are less frequent when lines cannot be overwritten. */
const EACH_MS = { terminal: 1_000, file: 5_000 };

export class Progress {
  readonly #out: Output;
  readonly #clock: Clock;

  constructor(out: Output, clock: Clock) {
    this.#out = out;
    this.#clock = clock;
  }

  say(line: string): void {
    this.#out.write(`${line}\n`);
  }

  /** Starts a step. `text` describes what the command is waiting for. */
  step(text: string): Step {
    const clock = this.#clock;
    const out = this.#out;
    const begun = clock.monotonic();
    const seconds = () => (clock.monotonic() - begun) / 1_000;
    let shown = text;
    let isLive = false;
    let timer: Timer;
    const tick = () => {
      const line = `${shown} … ${Math.round(seconds())} s`;
      if (out.isTty) out.write(CLEAR_LINE);
      out.write(out.isTty ? line : `${line}\n`);
      isLive = out.isTty;
      timer = clock.after(out.isTty ? EACH_MS.terminal : EACH_MS.file, tick);
    };
    timer = clock.after(FIRST_MS, tick);
    return {
      note: (now) => {
        shown = now;
      },
      done: (line) => {
        timer.cancel();
        if (isLive) out.write(CLEAR_LINE);
        if (line !== undefined) out.write(`${line} (${seconds().toFixed(1)} s)\n`);
      },
    };
  }
}
