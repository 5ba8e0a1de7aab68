// Limits the work that users' schemas, patterns and expressions can cause. Work is counted, not timed, so a verdict
// does not depend on the computer's load. A charge must never depend on what an earlier pass left in a cache.
import type { Findings } from '../findings.ts';

/** For one pass over an object. A unit is about one character read. */
export const OBJECT_BUDGET = 10_000_000;
/** For compiling all the schemas, patterns and expressions of one definition, policy or webhook configuration. */
export const DEFINITION_BUDGET = 20_000_000;
/** For visiting one value of an object. */
export const VALUE_COST = 4;

export class CostError extends Error {
  override readonly name = 'CostError';
  /** The field at which the budget ran out, if it is known. */
  readonly field: string | undefined;

  constructor(where = '', field?: string) {
    super(`validation exceeded its cost budget${where}`);
    this.field = field;
  }
}

interface Pass {
  remaining: number;
}

/** Validation is synchronous, so at most one pass is running. */
let pass: Pass | undefined;
/** A lower limit for the passes that start now. */
let cap: { readonly budget: number; isExceeded: boolean } | undefined;

/** Throws a CostError if the budget of the running pass is spent. Does nothing outside a pass. */
export function charge(cost: number): void {
  if (!pass) return;
  pass.remaining -= cost;
  if (pass.remaining < 0) throw new CostError();
}

/** The key for what is cached during the running pass. */
export function currentPass(): object | undefined {
  return pass;
}

/** Runs `work` as one pass. A CostError that it throws is reported at `path`. */
export function withinBudget(budget: number, path: string, findings: Findings, work: () => void): void {
  const next = { remaining: Math.min(budget, cap?.budget ?? budget) };
  try {
    runAs(next, work);
  } catch (error) {
    if (!(error instanceof CostError)) throw error;
    findings.forbidden(error.field ?? path, error.message);
  } finally {
    if (cap && next.remaining < 0) cap.isExceeded = true;
  }
}

/** Runs `work` with at most `budget` for each of its passes. Returns undefined if one of them needed more. */
export function withBudgetAtMost<T>(budget: number, work: () => T): { result: T } | undefined {
  const outer = cap;
  cap = { budget, isExceeded: false };
  try {
    const result = work();
    return cap.isExceeded ? undefined : { result };
  } finally {
    cap = outer;
  }
}

/**
 * Runs `work` without charging, for compiling results that are cached. Their cost was charged when the definition was
 * written.
 */
export function withoutCharge<T>(work: () => T): T {
  return runAs(undefined, work);
}

function runAs<T>(next: Pass | undefined, work: () => T): T {
  const outer = pass;
  pass = next;
  try {
    return work();
  } finally {
    pass = outer;
  }
}

/** Reports a `source` that does not compile. */
export function checkCompiles<T>(
  source: string,
  path: string,
  findings: Findings,
  compile: (source: string) => T,
): T | undefined {
  try {
    return compile(source);
  } catch (error) {
    if (error instanceof CostError) throw new CostError(' while compiling this field', path);
    findings.invalid(path, source, `compilation failed: ${(error as Error).message}`);
    return undefined;
  }
}
