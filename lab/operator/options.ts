// The options of `testOperator` and their validation.
import type { ClusterOptions } from '../../library/cluster-options.ts';
import { isPlainObject } from '../../schemas/json.ts';
import {
  checkArgument,
  checkedLater,
  fields,
  integer,
  mapOf,
  must,
  ofType,
  text,
} from '../../schemas/options.ts';
import { withDefaults } from '../programs/runs.ts';
import { VERDICT_RULES } from '../reports/verdict.ts';
import { OPERATOR_FAULT_TYPES, parseFault } from './faults.ts';

/** Multi-document YAML or JSON text, or objects. */
export type OperatorManifests = string | readonly object[];

export type OperatorStep = { readonly apply: OperatorManifests } | { readonly delete: OperatorManifests };

export interface OperatorTestOptions {
  /**
   * The program with its arguments, which is required. It gets `KUBECONFIG`, the same path in place of `{kubeconfig}`,
   * and a `HOME` whose `.kube/config` is a copy of it.
   */
  readonly command: readonly string[];
  /** The program runs in this directory. Default: the working directory. */
  readonly cwd?: string;
  /** The program gets these variables besides those of this process. Default: none. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** The test applies these before it starts the operator. Default: none. */
  readonly manifests?: OperatorManifests;
  /**
   * Each step runs when the operator is idle. States are compared after the start and after each step. Default: none.
   */
  readonly steps?: readonly OperatorStep[];
  /**
   * `nodes`, `images`, `disabledControllers` and `loadBalancerPool` describe the cluster, as for `startCluster`. By
   * default, none of them is set.
   */
  readonly cluster?: Pick<ClusterOptions, 'nodes' | 'images' | 'disabledControllers' | 'loadBalancerPool'>;
  /**
   * The operator gets the permissions of this ServiceAccount, written as `NAMESPACE/NAME`, or those of an administrator
   * with `none`. Default: the account that the manifests give access to their custom resources, if there is exactly
   * one.
   */
  readonly serviceAccount?: string;
  /** The details of each fault and the cluster's random choices follow from this seed. Default: 1. */
  readonly seed?: number;
  /** The test injects only the faults with these types or IDs. Default: all faults. */
  readonly only?: readonly string[];
  /** The test does not compare these objects or fields. Write each as `Kind` or `Kind:field.path`. Default: none. */
  readonly ignore?: readonly string[];
  /** The names of findings and gaps that are intended. The report gives each name. Default: none. */
  readonly accept?: readonly string[];
  /** If false, a gap and an exit that no fault caused are only warnings. Default: true. */
  readonly strict?: boolean;
  /** A step without a fault ends when it has the expected state, and the operator is idle this long. Default: 2,000. */
  readonly idleMs?: number;
  /**
   * Any other step ends when the operator has been idle this long, so the time must exceed its retry delay.
   * Default: 20,000.
   */
  readonly settleMs?: number;
  /** After this much real time, a step ends without a verdict. Default: 300,000. */
  readonly timeoutMs?: number;
  /** The test makes this many runs at a time. Default: 4. */
  readonly parallel?: number;
  /** Aborting it ends the test. Default: none. */
  readonly signal?: AbortSignal;
  /** Gets each line of progress. Default: none. */
  readonly onProgress?: (text: string) => void;
}

const DEFAULTS = { seed: 1, idleMs: 2_000, settleMs: 20_000, timeoutMs: 300_000, parallel: 4 };

export type Settings = OperatorTestOptions & typeof DEFAULTS;

const isManifests = (value: unknown): boolean => typeof value === 'string' || Array.isArray(value);
const isStep = (step: unknown): boolean =>
  isPlainObject(step) && Object.keys(step).length === 1 && isManifests(step.apply ?? step.delete);
const strings = (expected: string, isValid: (item: string) => boolean) =>
  must(expected, (all) => Array.isArray(all) && all.every((one) => typeof one === 'string' && isValid(one)));
/** `startCluster` validates the values. */
const unchecked = checkedLater('as for startCluster');

export const OPERATOR_OPTIONS = fields<OperatorTestOptions>({
  command: strings('an array of strings', () => true),
  cwd: text,
  env: mapOf(ofType('string', 'undefined')),
  manifests: must('YAML text or an array of objects', isManifests),
  steps: must('an array of { apply } or { delete }', (all) => Array.isArray(all) && all.every(isStep)),
  cluster: fields({
    nodes: unchecked,
    images: unchecked,
    disabledControllers: unchecked,
    loadBalancerPool: unchecked,
  }),
  serviceAccount: must(
    'NAME, NAMESPACE/NAME or none',
    (name) => typeof name === 'string' && /^([a-z0-9-]+\/)?[a-z0-9.-]+$/.test(name),
  ),
  seed: integer(0),
  only: strings(
    `fault IDs or the types ${OPERATOR_FAULT_TYPES.join(', ')}`,
    (one) => OPERATOR_FAULT_TYPES.some((type) => type === one) || parseFault(one, 0) !== undefined,
  ),
  ignore: strings('of the form Kind or Kind:field.path', (one) => /^[A-Z]\w*(:\S+)?$/.test(one)),
  ...VERDICT_RULES,
  idleMs: integer(100),
  settleMs: integer(100),
  timeoutMs: integer(100),
  parallel: integer(1, 64),
  signal: must('an AbortSignal', (signal) => signal instanceof AbortSignal),
  onProgress: ofType('function'),
});

/** Errors: `BAD_REQUEST`, which names the option. */
export function settingsOf(options: OperatorTestOptions): Settings {
  checkArgument(OPERATOR_OPTIONS, options, 'options');
  return withDefaults(options, DEFAULTS);
}
