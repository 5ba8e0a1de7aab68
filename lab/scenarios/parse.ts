// Parses and validates a scenario. Errors name the file, the line and the path of each wrong field.

import { numberedNodes, readNodeGroups } from '../../library/node-groups.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { causesText, Findings } from '../../schemas/findings.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { locate, type Manifest, parseManifests } from '../../schemas/manifest.ts';
import {
  anyObject,
  arrayOf,
  checkArgument,
  type Fields,
  fields,
  integer,
  must,
  ofType,
  oneOf,
  optional,
  required,
} from '../../schemas/options.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { anyText } from '../../schemas/scalars.ts';
import { map, type Read } from '../../schemas/shape.ts';
import { chaosMeshScenario, isChaosMesh } from './chaos-mesh.ts';
import { DEFAULT_INVARIANTS, DEFAULT_SPEC } from './defaults.ts';
import {
  duration,
  flag,
  listOf,
  positiveDuration,
  record,
  selector,
  serviceName,
  text,
  variant,
} from './fields.ts';
import { streams, WORK_INVARIANT_FIELDS } from './kind-schema.ts';
import { client, image } from './pod-schema.ts';
import { checkScenario } from './rules.ts';
import {
  type InvariantSpec,
  type NodeLayout,
  PROFILE_NAMES,
  type ProfileName,
  type Scenario,
  type Step,
  type WorldName,
} from './scenario.ts';
import type { ScenarioSpec } from './spec.ts';
import { type ReadFile, stepReader } from './step-schema.ts';

const HEADER = { apiVersion: 'lab.troupe.dev/v1', kind: 'Scenario' };
const MAX_NODES = 250;
const MAX_HOSTS = 20;
const DEFAULT_ZONES = 3;
/** One for each letter. */
const MAX_ZONES = 26;

export interface ScenarioOptions {
  /** Reads the `file` of an `apply` step. It is required if the scenario has such a step. */
  readonly readFile?: ReadFile;
  /** The cluster has these nodes. Default: those of the scenario. */
  readonly nodes?: readonly NodeLayout[];
  /** The cluster has this profile. Default: that of the scenario, or else `kubernetes`. */
  readonly profile?: ProfileName;
}

type ReadOptions = ScenarioOptions & { readonly defaultProfile?: ProfileName };

export const SCENARIO_OPTIONS = fields<ScenarioOptions>({
  readFile: ofType('function'),
  nodes: arrayOf(anyObject),
  profile: must(PROFILE_NAMES.join(' or '), (value) => PROFILE_NAMES.some((name) => name === value)),
});

const labels = optional(map(anyText).read);

const nodes: Read<NodeLayout[]> = (value, path, findings) => {
  if (!Array.isArray(value)) return numberedNodes(integer(1, MAX_NODES)(value, path, findings));
  const all = readNodeGroups(value, path, findings);
  if (all.length > MAX_NODES) findings.tooMany(path, all.length, MAX_NODES);
  if (all.length === 0 && findings.clean) findings.required(path, 'must not be empty');
  return all;
};

const clusterLayout = record({
  nodes: optional(nodes, 3),
  hosts: optional(integer(1, MAX_HOSTS), 2),
  zones: optional(integer(0, MAX_ZONES)),
  profile: optional(oneOf(...PROFILE_NAMES)),
  proxyDelayMs: optional(duration),
  skipIdleTime: optional(flag),
});

/** A list of nodes is taken as it is, so only a number of nodes gets zones by default. */
const cluster: Read<unknown> = (value, path, findings) => {
  const isListed = isPlainObject(value) && Array.isArray(value.nodes);
  return { ...(!isListed && { zones: DEFAULT_ZONES }), ...(clusterLayout(value, path, findings) as object) };
};

const percentOrZero = must(
  'a number from 0 to 100',
  (value) => typeof value === 'number' && value >= 0 && value <= 100,
);

export const INVARIANT_FIELDS: Readonly<Record<InvariantSpec['type'], Fields>> = {
  'service-available': { service: optional(serviceName), maxGapMs: optional(duration, 0) },
  'min-ready': {
    namespace: optional(text, 'default'),
    selector: required(selector),
    min: required(integer(1, 10_000)),
    maxGapMs: optional(duration, 0),
  },
  'error-rate': { service: optional(serviceName), maxPercent: optional(percentOrZero, 0) },
  'drains-finish': { maxGapMs: optional(duration, '60s') },
  'disruption-budgets': {},
  'single-writer': {},
  'jobs-succeed': {},
  'request-outcomes': {
    callers: optional(integer(1, 1_000), 10),
    intervalMs: optional(positiveDuration, '10s'),
  },
  converges: { withinMs: optional(positiveDuration, '10m') },
  ...WORK_INVARIANT_FIELDS,
};

const invariantList = listOf(variant({ name: optional(text) }, INVARIANT_FIELDS)) as Read<InvariantSpec[]>;

interface ParsedFile {
  readonly metadata: { readonly name: string };
  readonly spec: Omit<Scenario, 'name' | 'invariants'> & {
    readonly faults: readonly Step[];
    readonly invariants?: readonly InvariantSpec[];
  };
}

function fileReader(readFile: ReadFile | undefined): Read<ParsedFile> {
  const steps = optional(listOf(stepReader(readFile)), []);
  const spec = record({
    cluster: optional(cluster, {}),
    durationMs: optional(positiveDuration, '10m'),
    endAfterSteps: optional(flag),
    setupTimeoutMs: optional(positiveDuration),
    images: optional(listOf(image), []),
    clients: optional(listOf(client)),
    streams: optional(streams),
    faults: steps,
    steps,
    invariants: optional(invariantList),
  });
  return record({
    apiVersion: required(oneOf(HEADER.apiVersion)),
    kind: required(oneOf(HEADER.kind)),
    metadata: optional(record({ name: required(text), labels, annotations: labels }), {}),
    spec: required(spec),
  });
}

/** An invariant replaces the default of its type. One that names a Service does so only for that Service. */
function withDefaults(listed: readonly InvariantSpec[]): InvariantSpec[] {
  const defaults = invariantList(DEFAULT_INVARIANTS, 'defaults', new Findings()).flatMap((one) => {
    const same = listed.filter(({ type }) => type === one.type);
    const except = same.flatMap((spec) => ('service' in spec && spec.service) || []);
    if (except.length < same.length) return [];
    return except.length > 0 ? { ...one, except } : one;
  });
  return [...listed, ...defaults];
}

function readScenario(value: unknown, options: ReadOptions): Scenario {
  const findings = new Findings();
  const throwIfInvalid = (): void => {
    const { causes } = findings;
    if (causes.length > 0) throw new TroupeError('INVALID', causesText(causes), { details: { causes } });
  };
  // For a document of another kind, report only the kind and not every field.
  if (isPlainObject(value) && value.kind) oneOf(HEADER.kind)(value.kind, 'kind', findings);
  throwIfInvalid();
  const { metadata, spec } = fileReader(options.readFile)(value, '', findings);
  throwIfInvalid();
  const { faults, steps, cluster: layout, invariants, ...rest } = spec;
  const {
    nodes: replaced,
    defaultProfile = 'kubernetes',
    profile = layout.profile ?? defaultProfile,
  } = options;
  const serial: Step[] = steps.length > 0 ? [{ id: 'spec.steps', type: 'serial', atMs: 0, steps }] : [];
  const scenario: Scenario = {
    name: metadata.name,
    cluster: { ...layout, ...(replaced && { nodes: replaced, zones: 0 }), profile },
    ...rest,
    steps: [...faults, ...serial],
    invariants: invariants?.length === 0 ? [] : withDefaults(invariants ?? []),
  };
  checkScenario(scenario, findings);
  throwIfInvalid();
  return scenario;
}

interface ScenarioDocument {
  readonly document: Manifest;
  readonly warnings: readonly string[];
  readonly isChaosMesh?: boolean;
}

/** The only document of a scenario file, or the scenario for its Chaos Mesh experiments. Errors: `BAD_REQUEST`. */
function scenarioDocument(source: string, file: string, world: WorldName): ScenarioDocument {
  const documents = orThrow(parseManifests(source, file));
  const [first, second] = documents;
  if (first && documents.every(isChaosMesh)) {
    const { name, spec, warnings } = chaosMeshScenario(documents, world);
    return {
      document: { ...first, value: { ...HEADER, metadata: { name }, spec } },
      warnings,
      isChaosMesh: true,
    };
  }
  if (first && !second) return { document: first, warnings: [] };
  const line = second?.line ?? 1;
  const message = `${file}:${line}: a scenario file must contain exactly one document, of kind Scenario`;
  throw new TroupeError('BAD_REQUEST', message, { details: { file, line } });
}

/**
 * Parses the text of a scenario file, or its `spec` as an object. Errors: `BAD_REQUEST` for malformed YAML,
 * `INVALID` for wrong fields.
 */
export function parseScenario(
  source: string | ScenarioSpec,
  file = 'scenario',
  options: ScenarioOptions = {},
): Scenario {
  checkArgument(SCENARIO_OPTIONS, options, 'parseScenario: options');
  if (typeof source !== 'string')
    return readScenario({ ...HEADER, metadata: { name: file }, spec: source }, options);
  return parseScenarioFile(source, file, options, 'simulation').scenario;
}

/** The world determines the faults that Chaos Mesh experiments become. */
export function parseScenarioFile(
  source: string,
  file: string,
  options: ReadOptions,
  world: WorldName,
): ScenarioDocument & { readonly scenario: Scenario } {
  const { document, warnings, isChaosMesh: roundsUp } = scenarioDocument(source, file, world);
  try {
    const scenario = readScenario(document.value, options);
    const steps = roundsUp ? scenario.steps.map((step) => ({ ...step, roundsUp })) : scenario.steps;
    return { scenario: { ...scenario, steps }, document, warnings };
  } catch (error) {
    throw error instanceof TroupeError ? locate(error, document) : error;
  }
}

/** The scenario that a run uses if none is given. */
export function defaultScenario(options: ScenarioOptions = {}): Scenario {
  return { ...parseScenario(DEFAULT_SPEC, 'default', options), isDefault: true };
}
