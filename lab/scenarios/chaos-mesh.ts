// Converts Chaos Mesh's PodChaos and NetworkChaos to a scenario. What has no matching fault is an error.
import { TroupeError } from '../../schemas/errors.ts';
import { causesText, Findings } from '../../schemas/findings.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { locate, type Manifest } from '../../schemas/manifest.ts';
import { integer, oneOf, optional, required } from '../../schemas/options.ts';
import { anyText } from '../../schemas/scalars.ts';
import { map, type Read } from '../../schemas/shape.ts';
import { listOf, positiveDuration, record, selector as selectorText, text } from './fields.ts';
import type { Count } from './scenario.ts';
import type { ScenarioSpec, StepSpec } from './spec.ts';

const GROUP = 'chaos-mesh.org';
/** The fault phase goes on after the last experiment, so that a slow recovery violates an invariant. */
const AFTERMATH_MS = 300_000;
const MAX_DURATION_MS = 168 * 3_600_000;

interface Selector {
  readonly namespaces?: readonly string[];
  readonly labelSelectors?: Readonly<Record<string, string>>;
  readonly expressionSelectors?: readonly { key: string; operator: string; values?: string[] }[];
  readonly pods?: Readonly<Record<string, readonly string[]>>;
}

interface Experiment {
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly namespace: string };
  readonly spec: {
    readonly action: string;
    readonly mode: string;
    readonly value?: string;
    readonly selector: Selector;
    readonly durationMs?: number;
    readonly gracePeriod?: number;
    readonly containerNames?: readonly string[];
    readonly loss?: { readonly loss: string };
  };
}

const refused = (reason: string) => optional((_, path, findings) => findings.forbidden(path, reason));
const unchecked = optional((value) => value);
const numberText: Read<string> = (value, path, findings) =>
  text(typeof value === 'number' ? String(value) : value, path, findings);

const noSelector = refused('select pods by namespaces, labelSelectors, expressionSelectors or pods');
const names: Read<unknown> = (value, path, findings) => {
  if (!isPlainObject(value)) return findings.wrongType(path, value, 'must map namespaces to names');
  for (const [key, list] of Object.entries(value)) listOf(text, 1)(list, `${path}[${key}]`, findings);
  return value;
};
const expression = record({
  key: required(text),
  operator: required(oneOf('In', 'NotIn', 'Exists', 'DoesNotExist')),
  values: optional(listOf(text)),
});
const SHARED_FIELDS = {
  mode: required(oneOf('one', 'all', 'fixed', 'fixed-percent', 'random-max-percent')),
  value: optional((value, path, findings) => (value === '' ? undefined : numberText(value, path, findings))),
  durationMs: optional(positiveDuration),
  selector: required(
    record({
      namespaces: optional(listOf(text)),
      labelSelectors: optional(map(anyText).read),
      expressionSelectors: optional(listOf(expression)),
      pods: optional(names),
      podPhaseSelectors: noSelector,
      annotationSelectors: noSelector,
      fieldSelectors: noSelector,
      nodeSelectors: noSelector,
      nodes: noSelector,
    }),
  ),
};
const onlyAllTraffic = refused(
  'only all traffic of a pod can be cut: for one dependency, use service-outage',
);
const KIND_FIELDS = {
  PodChaos: {
    action: required(oneOf('pod-kill', 'pod-failure', 'container-kill')),
    gracePeriod: optional(integer(0, 86_400)),
    containerNames: optional(listOf(text)),
  },
  NetworkChaos: {
    action: required(oneOf('partition', 'loss')),
    // A request needs both directions, so each of them cuts the pod off.
    direction: optional(oneOf('to', 'from', 'both')),
    loss: optional(record({ loss: required(numberText), correlation: unchecked })),
    target: onlyAllTraffic,
    externalTargets: onlyAllTraffic,
  },
};

export const isChaosMesh = ({ value }: Manifest): boolean =>
  isPlainObject(value) && String(value.apiVersion).startsWith(`${GROUP}/`);

/** The experiments start together. Errors: `INVALID`, with the file and line. */
export function chaosMeshScenario(documents: readonly Manifest[]): { name: string; spec: ScenarioSpec } {
  const converted = documents.map(convert);
  const longestMs = Math.max(...converted.map(({ spec }) => spec.durationMs ?? 0));
  const duration = `${Math.min(MAX_DURATION_MS, longestMs + AFTERMATH_MS)}ms`;
  return {
    name: converted.map(({ metadata }) => metadata.name).join('+'),
    spec: { duration, faults: converted.flatMap(({ faults }) => faults) },
  };
}

function convert(document: Manifest): Experiment & { faults: StepSpec[] } {
  const findings = new Findings();
  const checked = <T>(result: T): T => {
    const { causes } = findings;
    if (causes.length === 0) return result;
    throw locate(new TroupeError('INVALID', causesText(causes), { details: { causes } }), document);
  };
  const { kind, metadata, spec } = document.value as Partial<Experiment>;
  checked(oneOf(...Object.keys(KIND_FIELDS))(kind, 'kind', findings));
  const fields = KIND_FIELDS[kind as keyof typeof KIND_FIELDS];
  if (kind === 'NetworkChaos' && /^(delay|netem|bandwidth|duplicate|corrupt)$/.test(spec?.action ?? ''))
    checked(
      findings.forbidden('spec.action', `no fault matches ${spec!.action}: use partition, or a loss of 100`),
    );
  const read = record<Experiment>({
    apiVersion: required(oneOf(`${GROUP}/v1alpha1`)),
    kind: unchecked,
    metadata: required(record({ name: required(text), namespace: optional(text, 'default') })),
    spec: required(record({ ...fields, ...SHARED_FIELDS })),
    status: unchecked,
  });
  const identity = { name: metadata?.name, namespace: metadata?.namespace };
  const experiment = checked(read({ ...(document.value as object), metadata: identity }, '', findings));
  return checked({ ...experiment, faults: faultsOf(experiment, findings) });
}

function faultsOf(experiment: Experiment, findings: Findings): StepSpec[] {
  const { action, mode, durationMs, gracePeriod, containerNames = [], loss } = experiment.spec;
  const count = countOf(experiment, findings);
  const targets = targetsOf(experiment, findings);
  if (targets.length > 1 && mode !== 'all')
    findings.forbidden('spec.selector', 'several namespaces or pod names need mode all');
  if (action === 'loss' && Number(loss?.loss) !== 100)
    findings.forbidden('spec.loss.loss', 'no fault matches a partial loss: it must be 100');
  if (action === 'container-kill' && containerNames.length === 0) findings.required('spec.containerNames');
  if (action === 'container-kill' && containerNames.length > 1 && mode !== 'all')
    findings.forbidden('spec.containerNames', 'several containers need mode all');
  return targets.flatMap((target): StepSpec[] => {
    const base = { name: experiment.metadata.name, at: '0s', target, count };
    if (action === 'pod-kill') return [{ ...base, type: action, graceful: !!gracePeriod }];
    if (action === 'container-kill')
      return containerNames.map((container) => ({ ...base, type: action, container }));
    return [{ ...base, type: 'pod-outage', ...(durationMs && { duration: `${durationMs}ms` }) }];
  });
}

/** `random-max-percent` takes its maximum, which is the worst case. */
function countOf({ spec: { mode, value } }: Experiment, findings: Findings): Count {
  if (mode === 'one' || mode === 'all') return mode === 'one' ? 1 : mode;
  const given = /^\d+$/.test(value ?? '') ? Number(value) : value;
  const amount = integer(1, mode === 'fixed' ? 10_000 : 100)(given, 'spec.value', findings);
  return mode === 'fixed' ? amount : `${amount}%`;
}

/** As in Chaos Mesh, `pods` overrides the other selectors, and the default namespace is that of the experiment. */
function targetsOf({ metadata, spec }: Experiment, findings: Findings) {
  const { namespaces = [], labelSelectors = {}, expressionSelectors = [], pods = {} } = spec.selector;
  const named = Object.entries(pods).flatMap(([namespace, list]) =>
    list.map((name) => ({ namespace, name })),
  );
  if (named.length > 0) return named;
  const terms = [
    ...Object.entries(labelSelectors).map((pair) => pair.join('=')),
    ...expressionSelectors.map(({ key, operator, values = [] }) =>
      operator.endsWith('In')
        ? `${key} ${operator.toLowerCase()} (${values.join()})`
        : `${operator === 'Exists' ? '' : '!'}${key}`,
    ),
  ];
  const selector = selectorText(terms.join(), 'spec.selector', findings);
  return (namespaces.length > 0 ? namespaces : [metadata.namespace]).map((namespace) => ({
    namespace,
    ...(selector && { selector }),
  }));
}
