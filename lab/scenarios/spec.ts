// The `spec` of a scenario file as a TypeScript type, for scenarios that are written in a test.
import type { ImageBehavior, InvariantSpec, NodeLayout, Step, Target } from './scenario.ts';

/** Fields that are written differently from how they are parsed. */
interface Spellings {
  readonly target: string | Written<Target>;
  readonly selector: string | Readonly<Record<string, string>>;
  readonly object: string;
  readonly objects: readonly object[];
  readonly event: { readonly type: string; readonly [field: string]: unknown };
  readonly steps: readonly StepSpec[];
}

type Written<T> = {
  readonly [K in keyof T as K extends `${infer Name}Ms` ? Name : Exclude<K, 'id'>]?: K extends `${string}Ms`
    ? string
    : K extends keyof Spellings
      ? Spellings[K]
      : T[K];
};

type Typed<T> = T extends { readonly type: infer Type } ? Written<T> & { readonly type: Type } : never;

export type StepSpec = Typed<Step>;

/** Durations are strings such as `90s`. */
export interface ScenarioSpec {
  readonly cluster?: { readonly nodes?: number | readonly NodeLayout[]; readonly hosts?: number };
  readonly duration?: string;
  readonly images?: readonly Written<ImageBehavior>[];
  /** These run in parallel. */
  readonly faults?: readonly StepSpec[];
  /** These run one after another. */
  readonly steps?: readonly StepSpec[];
  readonly invariants?: readonly Typed<InvariantSpec>[];
}
