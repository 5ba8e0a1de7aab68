// The `spec` of a scenario file as a TypeScript type, for scenarios that are written in a test.
import type { NodeGroup } from '../../library/node-groups.ts';
import type {
  ClientSpec,
  ClusterLayout,
  ImageBehavior,
  InvariantSpec,
  ProbeBehavior,
  Step,
  Target,
  UsagePeriod,
} from './scenario.ts';

/** Fields that are written differently from how they are parsed. */
interface SpecFieldTypes {
  readonly target: string | SpecFields<Target>;
  readonly peers: string | SpecFields<Omit<Target, 'state'>>;
  readonly selector: string | Readonly<Record<string, string>>;
  readonly object: string;
  readonly objects: readonly object[];
  readonly previous: readonly object[];
  readonly event: { readonly type: string; readonly [field: string]: unknown };
  readonly steps: readonly StepSpec[];
  readonly usage: readonly SpecFields<UsagePeriod>[];
  readonly probes: readonly SpecFields<ProbeBehavior>[];
}

type SpecFields<T> = {
  readonly [K in keyof T as K extends `${infer Name}Ms` ? Name : Exclude<K, 'id'>]?: K extends `${string}Ms`
    ? string
    : K extends keyof SpecFieldTypes
      ? SpecFieldTypes[K]
      : T[K];
};

type SpecVariant<T> = T extends { readonly type: infer Type }
  ? SpecFields<T> & { readonly type: Type }
  : never;

export type StepSpec = SpecVariant<Step>;

/** Durations are strings such as `90s`. */
export interface ScenarioSpec {
  readonly cluster?: SpecFields<Omit<ClusterLayout, 'nodes'>> & {
    readonly nodes?: number | readonly NodeGroup[];
  };
  readonly duration?: string;
  readonly endAfterSteps?: boolean;
  readonly setupTimeout?: string;
  readonly clients?: readonly SpecFields<ClientSpec>[];
  readonly images?: readonly SpecFields<ImageBehavior>[];
  /** Subjects by stream name. */
  readonly streams?: Readonly<Record<string, readonly string[]>>;
  /** These run in parallel. */
  readonly faults?: readonly StepSpec[];
  /** These run one after another. */
  readonly steps?: readonly StepSpec[];
  readonly invariants?: readonly SpecVariant<InvariantSpec>[];
}
