// Tells findings apart, and keeps one run for each across an exploration.
import { lineOfError } from '../../messaging/system/source-lines.ts';
import { INVARIANTS } from './invariants.ts';
import type { Finding } from './result.ts';
import type { Execute, Run } from './run.ts';

/** One bug can make an invariant return many different texts. */
const MAX_PER_INVARIANT = 3;
const MAX_WORDS = 20;

/** Equal for two findings that differ only in the IDs of actors, numbers and quoted values. */
export function identityOf({ check, subject, message, cause }: Finding, ids: readonly string[]): string {
  if (subject) return `${check} ${subject}`;
  const line = INVARIANTS.includes(check) && lineOfError(cause);
  if (line) return `${check} ${line.split(/[\\/]/).at(-1)}`;
  const words = message
    .replace(/\n.*|"[^"]*"/gs, '')
    .split(/[^\p{L}\d_-]+/u)
    .filter((word) => word.length > 1 && !/\d/.test(word) && !ids.includes(word))
    .map((word) => word.replace(/s$/, ''));
  return `${check} ${[...new Set(words)].slice(0, MAX_WORDS).sort().join(' ')}`;
}

export class Findings {
  /** By identity, in the order of their discovery. */
  readonly runs = new Map<string, Run>();
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get isFull(): boolean {
    return this.runs.size >= this.#limit;
  }

  count(check: Finding['check']): number {
    return [...this.runs].filter(([identity, run]) => run.findings.get(identity)!.check === check).length;
  }

  /** Returns true if the run has a new finding. */
  add(run: Run): boolean {
    const before = this.runs.size;
    for (const [identity, { check }] of run.findings) {
      const isFull = this.isFull || (INVARIANTS.includes(check) && this.count(check) >= MAX_PER_INVARIANT);
      if (!isFull && !this.runs.has(identity)) this.runs.set(identity, run);
    }
    return this.runs.size > before;
  }

  /** Repeats each run without the steps that have turned out not to be a client's, and keeps what it still finds. */
  async revise(execute: Execute): Promise<void> {
    for (const [identity, { knowledge, app, steps }] of this.runs) {
      const valid = knowledge.validSteps(app, steps);
      if (valid.length === steps.length) continue;
      this.runs.delete(identity);
      this.add(await execute({ steps: valid }));
    }
  }
}
