// Resolves a kind's `compatibility` to the rules in which releases differ. The kernel reads a rule, never a release.

import { isStandardSchema } from '../../../schemas/custom/standard-schema.ts';
import { plainJson, withValues } from '../../../schemas/custom/tagged-values.ts';
import { asJsonWould, copyJson } from './json.ts';

export interface KindRules {
  /** False if the kind has no `compatibility`. */
  readonly isChosen: boolean;
  /** That option of the kind. */
  readonly shortKeys: boolean;
  /** Whether a plain `ask` of a handler is answered at its start, and not with its result. */
  readonly answersAtStart: boolean;
  /** Whether users' code sees the async context in which its replica was started. */
  readonly keepsAsyncContext: boolean;
  /** Whether a record has its whole `actor.context`, also where that repeats the object. */
  readonly storesWholeContext: boolean;
  readonly queryCreatesActor: boolean;
  /** Whether the time of the step replaces an undeclared `at` in a sender's event, and in an effect's result. */
  readonly stampsEvents: boolean;
  readonly stampsResults: boolean;
  /** An entry effect that a timer retries: `dropped` and `counted` abort it, and differ in what its result does. */
  readonly retriedEffect: 'dropped' | 'counted' | 'continued';
  /** The default of that option. */
  readonly crashLimit: number;
  /** Converts an event or a reply from its tagged form to what the machine gets. */
  received<T>(json: T): T;
  /** Converts the context of a kind with a `spec` before it is stored. */
  storedContext(context: unknown): unknown;
  storedStatus<T>(status: T): T;
}

const CURRENT = {
  answersAtStart: false,
  keepsAsyncContext: false,
  storesWholeContext: false,
  queryCreatesActor: false,
  stampsResults: false,
  retriedEffect: 'counted',
  crashLimit: 2,
  received: withValues,
  storedContext: (context: unknown) => context,
  storedStatus: plainJson,
} as const;

// COMPAT(0.2.0): a kind with an io-ts spec may have been written for that release.
const WITH_CODEC = { stampsResults: true, retriedEffect: 'continued', storedContext: asJsonWould } as const;

// COMPAT(0.4.0): what `compatibility: '0.4'` selects.
const OF_0_4 = { answersAtStart: true, keepsAsyncContext: true, storesWholeContext: true } as const;

// COMPAT(0.3.0): what `compatibility: '0.3'` selects besides.
const OF_0_3: Partial<KindRules> = {
  queryCreatesActor: true,
  stampsEvents: false,
  retriedEffect: 'dropped',
  crashLimit: Infinity,
  received(json) {
    const values = withValues(json);
    if (values === json) return json;
    return JSON.parse(JSON.stringify(values, (_, one) => (typeof one === 'bigint' ? String(one) : one)));
  },
  storedStatus: (status) => copyJson(status, 'status'),
};

interface Choices {
  readonly compatibility?: '0.3' | '0.4' | '0.5';
  readonly shortKeys?: boolean;
}

export function rulesOf({ compatibility, shortKeys = false }: Choices = {}, spec?: object): KindRules {
  const isChosen = compatibility !== undefined;
  const own = { ...CURRENT, isChosen, shortKeys, stampsEvents: spec !== undefined };
  if (compatibility === '0.3') return { ...own, ...OF_0_4, ...OF_0_3 };
  const rules = compatibility === '0.4' ? { ...own, ...OF_0_4 } : own;
  return spec && !isStandardSchema(spec) ? { ...rules, ...WITH_CODEC } : rules;
}
