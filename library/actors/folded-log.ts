// Logs a warning once, and then its number of repeats once a minute. Warnings are equal if only numbers differ in their
// fields, as the attempts of a retry do. One line of code can throw for any number of actors, so after a few examples
// its exceptions are counted together.
import type { Clock, Timer, Trace } from '../../messaging/ports.ts';

const WINDOW_MS = 60_000;
/** Beyond this number, the oldest warning is forgotten. */
const MAX_WARNINGS = 256;
/** The different exceptions from one place that are logged in a window. */
const MAX_EXAMPLES = 10;
/** A longer warning is folded only by its place. */
const MAX_CHARACTERS = 8_192;

type Fields = Record<string, unknown>;

interface Warning {
  readonly message: string;
  fields: Fields;
  loggedAt: number;
  /** The lines since `loggedAt`. */
  lines: number;
  repeats: number;
  timer?: Timer;
}

export class FoldedLog {
  readonly #target: Trace;
  readonly #clock: Clock;
  readonly #warnings = new Map<string, Warning>();
  #isClosed = false;

  constructor(target: Trace, clock: Clock) {
    this.#target = target;
    this.#clock = clock;
  }

  with(bound: Fields): Trace {
    const target = this.#target.with(bound);
    return {
      log: (level, message, fields) => {
        if (level !== 'warn' || !this.#fold(message, { ...bound, ...fields }))
          target.log(level, message, fields);
      },
      with: (more) => this.with({ ...bound, ...more }),
    };
  }

  /** Logs the remaining counts. Later warnings are not folded, so no timer keeps the process alive. */
  close(): void {
    this.#isClosed = true;
    for (const warning of this.#warnings.values()) this.#report(warning);
    this.#warnings.clear();
  }

  /** False if the caller must log the warning. */
  #fold(message: string, fields: Fields): boolean {
    if (this.#isClosed) return false;
    const key = keyOf(message, fields);
    const isNewException = 'stack' in fields && !(key && this.#warnings.has(key));
    if (isNewException && this.#count(placeOf(message, fields), MAX_EXAMPLES, message, fields)) return true;
    return key !== undefined && key.length <= MAX_CHARACTERS && this.#count(key, 1, message, fields);
  }

  /** False for the first `maxLines` warnings with this key in a window. */
  #count(key: string, maxLines: number, message: string, fields: Fields): boolean {
    const [known, now] = [this.#warnings.get(key), this.#clock.monotonic()];
    if (known && (known.timer || now < known.loggedAt + WINDOW_MS)) {
      if (known.lines < maxLines) {
        known.lines += 1;
        return false;
      }
      known.fields = fields;
      known.repeats += 1;
      known.timer ??= this.#clock.after(known.loggedAt + WINDOW_MS - now, () => this.#report(known));
      return true;
    }
    this.#warnings.set(key, { message, fields, loggedAt: now, lines: 1, repeats: 0 });
    for (const [oldest, warning] of this.#warnings) {
      if (this.#warnings.size <= MAX_WARNINGS) break;
      this.#report(warning);
      this.#warnings.delete(oldest);
    }
    return false;
  }

  #report(warning: Warning): void {
    const { message, fields, repeats, timer } = warning;
    timer?.cancel();
    Object.assign(warning, { timer: undefined, lines: 1, repeats: 0, loggedAt: this.#clock.monotonic() });
    if (repeats > 0) this.#target.log('warn', message, { ...fields, repeats });
  }
}

/** Identifies an exception without its actor and its text. */
function placeOf(message: string, { reason, stack }: Fields): string {
  return [message, reason, String(stack).match(/^ +at .*/gm)].join().slice(0, MAX_CHARACTERS);
}

/** Omits the summary, since an outage fails requests to all actors. Undefined if the fields cannot be serialized. */
function keyOf(message: string, { summary: _summary, ...fields }: Fields): string | undefined {
  const comparable = (_name: string, value: unknown) =>
    value instanceof Error ? String(value) : typeof value === 'number' ? 0 : value;
  try {
    return JSON.stringify([message, fields], comparable);
  } catch {
    return undefined;
  }
}
