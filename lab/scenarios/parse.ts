// Parses and validates a scenario. Errors name the file, the line and the path of each wrong field.
import { TroupeError } from '../../schemas/errors.ts';
import { causesText, Findings } from '../../schemas/findings.ts';
import { locate, type Manifest, parseManifests } from '../../schemas/manifest.ts';
import { subdomainErrors } from '../../schemas/names.ts';
import { type Fields, integer, oneOf, optional, percent, required, scalar } from '../../schemas/options.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { anyText, quantity } from '../../schemas/scalars.ts';
import { isPlainObject, map, type Read } from '../../schemas/shape.ts';
import { DEFAULT_INVARIANTS, DEFAULT_SPEC } from './defaults.ts';
import {
  duration,
  listOf,
  positiveDuration,
  record,
  selector,
  serviceName,
  text,
  variant,
} from './fields.ts';
import { checkScenario } from './rules.ts';
import type { InvariantSpec, NodeLayout, Scenario, Step } from './scenario.ts';
import type { ScenarioSpec } from './spec.ts';
import { type ReadFile, stepReader } from './step-schema.ts';

const HEADER = { apiVersion: 'lab.troupe.dev/v1', kind: 'Scenario' };
const MAX_NODES = 250;
const MAX_HOSTS = 20;

export interface ScenarioOptions {
  /** Reads the `file` of an `apply` step. */
  readonly readFile?: ReadFile;
  /** Replaces the nodes of the scenario. */
  readonly nodes?: readonly NodeLayout[];
}

const labels = optional(map(anyText).read);
const nodeName = scalar('a lowercase RFC 1123 subdomain', (value) =>
  typeof value === 'string' && subdomainErrors(value).length === 0 ? value : undefined,
);
const taint = record({
  key: required(text),
  value: optional(anyText.read),
  effect: required(oneOf('NoSchedule', 'PreferNoSchedule', 'NoExecute')),
});
const amount = optional(quantity.read);
const node = record<NodeLayout>({
  name: required(nodeName),
  labels,
  taints: optional(listOf(taint)),
  capacity: optional(record({ cpu: amount, memory: amount, pods: amount })),
});

const nodes: Read<NodeLayout[]> = (value, path, findings) => {
  if (Array.isArray(value)) return listOf(node, 1)(value, path, findings);
  const length = integer(1, MAX_NODES)(value, path, findings);
  return Array.from({ length }, (_, index) => ({ name: `n${index + 1}` }));
};

const image = record({
  image: required(text),
  pullTimeMs: optional(duration),
  startTimeMs: optional(duration),
  crashAfterMs: optional(duration),
  crashPercent: optional(percent),
  completeAfterMs: optional(duration),
  dependsOn: optional(listOf(serviceName)),
});

export const INVARIANT_FIELDS: Readonly<Record<InvariantSpec['type'], Fields>> = {
  'service-available': { service: optional(serviceName), maxGapMs: optional(duration, 0) },
  'min-ready': {
    namespace: optional(text, 'default'),
    selector: required(selector),
    min: required(integer(1, 10_000)),
    maxGapMs: optional(duration, 0),
  },
  'disruption-budgets': {},
  'single-writer': {},
  'request-outcomes': {
    callers: optional(integer(1, 1_000), 10),
    intervalMs: optional(positiveDuration, '10s'),
  },
  converges: { withinMs: optional(positiveDuration, '10m') },
};

interface ParsedFile {
  readonly metadata: { readonly name: string };
  readonly spec: Omit<Scenario, 'name'> & { readonly faults: readonly Step[] };
}

function fileReader(readFile: ReadFile | undefined): Read<ParsedFile> {
  const steps = optional(listOf(stepReader(readFile)), []);
  const spec = record({
    cluster: optional(record({ nodes: optional(nodes, 3), hosts: optional(integer(1, MAX_HOSTS), 2) }), {}),
    durationMs: optional(positiveDuration, '10m'),
    images: optional(listOf(image), []),
    faults: steps,
    steps,
    invariants: optional(listOf(variant({ name: optional(text) }, INVARIANT_FIELDS)), DEFAULT_INVARIANTS),
  });
  return record({
    apiVersion: required(oneOf(HEADER.apiVersion)),
    kind: required(oneOf(HEADER.kind)),
    metadata: optional(record({ name: required(text), labels, annotations: labels }), {}),
    spec: required(spec),
  });
}

function readScenario(value: unknown, options: ScenarioOptions): Scenario {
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
  const { faults, steps, cluster, ...rest } = spec;
  const serial: Step[] = steps.length > 0 ? [{ id: 'spec.steps', type: 'serial', atMs: 0, steps }] : [];
  const scenario: Scenario = {
    name: metadata.name,
    cluster: { hosts: cluster.hosts, nodes: options.nodes ?? cluster.nodes },
    ...rest,
    steps: [...faults, ...serial],
  };
  checkScenario(scenario, findings);
  throwIfInvalid();
  return scenario;
}

/** The only document of a scenario file. Errors: `BAD_REQUEST`. */
export function scenarioDocument(source: string, file: string): Manifest {
  const [first, second] = orThrow(parseManifests(source, file));
  if (first && !second) return first;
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
  if (typeof source !== 'string')
    return readScenario({ ...HEADER, metadata: { name: file }, spec: source }, options);
  const document = scenarioDocument(source, file);
  try {
    return readScenario(document.value, options);
  } catch (error) {
    throw error instanceof TroupeError ? locate(error, document) : error;
  }
}

/** The scenario that a run uses if none is given. */
export function defaultScenario(options: ScenarioOptions = {}): Scenario {
  return parseScenario(DEFAULT_SPEC, 'default', options);
}
