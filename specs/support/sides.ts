// Selects the sides of a conformance spec: the in-memory adapters, the real ones, or both. `npm test` sets
// TROUPE_SPEC_SIDE to `memory` and `npm run test:system` sets it to `real`, so each side runs exactly once. Plain
// `jest` runs both.
const selected: string | undefined = process.env.TROUPE_SPEC_SIDE || undefined;
if (selected !== undefined && selected !== 'memory' && selected !== 'real')
  throw new Error(`TROUPE_SPEC_SIDE must be "memory" or "real", not "${selected}"`);

/** A side with any other name is real. */
const MEMORY_NAME = /\b(memory|simulated|manual)\b/;

export const RUNS_MEMORY: boolean = selected !== 'real';
export const RUNS_REAL: boolean = selected !== 'memory';

/** Filters a table for `describe.each`. A row is the name of a side, or starts with it. */
export function selectSides<Row extends string | readonly [string, ...unknown[]]>(
  rows: readonly Row[],
): Row[] {
  return rows.filter((row) =>
    MEMORY_NAME.test(typeof row === 'string' ? row : row[0]) ? RUNS_MEMORY : RUNS_REAL,
  );
}

/** Declares specs that apply to the real side only. */
export function describeReal(name: string, body: () => void): void {
  if (RUNS_REAL) describe(name, body);
}
