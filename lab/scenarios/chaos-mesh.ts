// Converts Chaos Mesh's PodChaos and NetworkChaos to a scenario. What has no matching fault is an error.
// On machines NetworkChaos acts on packets. Simulated pods send none, so there it can only take a pod away.
import { TroupeError } from '../../schemas/errors.ts';
import { causesText, Findings } from '../../schemas/findings.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { locate, type Manifest } from '../../schemas/manifest.ts';
import { integer, oneOf, optional, percent, required } from '../../schemas/options.ts';
import { anyText } from '../../schemas/scalars.ts';
import { map, type Read } from '../../schemas/shape.ts';
import {
  duration as anyDuration,
  listOf,
  positiveDuration,
  record,
  selector as selectorText,
  text,
} from './fields.ts';
import type { Count, WorldName } from './scenario.ts';
import type { ScenarioSpec, StepSpec } from './spec.ts';

const GROUP = 'chaos-mesh.org';
/** The fault phase goes on after the last experiment, so that a slow recovery violates an invariant. */
const AFTERMATH_MS = 300_000;
const MAX_DURATION_MS = 168 * 3_600_000;
const DIRECTIONS = { to: 'out', from: 'in', both: 'both' } as const;

interface Selector {
  readonly namespaces?: readonly string[];
  readonly labelSelectors?: Readonly<Record<string, string>>;
  readonly expressionSelectors?: readonly { key: string; operator: string; values?: string[] }[];
  readonly pods?: Readonly<Record<string, readonly string[]>>;
}

interface PodSelector {
  readonly mode: string;
  readonly value?: string;
  readonly selector: Selector;
}

interface Experiment {
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly namespace: string };
  readonly spec: PodSelector & {
    readonly action: string;
    readonly durationMs?: number;
    readonly gracePeriod?: number;
    readonly containerNames?: readonly string[];
    readonly direction?: keyof typeof DIRECTIONS;
    readonly target?: PodSelector;
    readonly delay?: { readonly latencyMs: number; readonly jitterMs?: number };
    readonly loss?: { readonly loss: string; readonly correlation?: string };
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
const POD_SELECTOR = {
  mode: required(oneOf('one', 'all', 'fixed', 'fixed-percent', 'random-max-percent')),
  value: optional((value, path, findings) => (value === '' ? undefined : numberText(value, path, findings))),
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

const noFault = refused('no fault matches it: the lab has partitions, delay and loss');
const device = optional(oneOf('', 'eth0'));
const jitter: Read<number> = (value, path, findings) =>
  anyDuration(value === '0' ? 0 : value, path, findings);
const PACKET_FIELDS = {
  action: required(oneOf('partition', 'delay', 'loss', 'netem')),
  direction: optional(oneOf(...Object.keys(DIRECTIONS))),
  target: optional(record(POD_SELECTOR)),
  delay: optional(
    record({
      latencyMs: required(positiveDuration),
      jitterMs: optional(jitter),
      correlation: optional(numberText),
      reorder: noFault,
    }),
  ),
  loss: optional(record({ loss: required(numberText), correlation: optional(numberText) })),
  device,
  targetDevice: device,
  externalTargets: refused("the lab's machines reach nothing outside the lab"),
  duplicate: noFault,
  corrupt: noFault,
  bandwidth: noFault,
  rate: noFault,
};

export const isChaosMesh = ({ value }: Manifest): boolean =>
  isPlainObject(value) && String(value.apiVersion).startsWith(`${GROUP}/`);

/** The experiments start together. Errors: `INVALID`, with the file and line. */
export function chaosMeshScenario(
  documents: readonly Manifest[],
  world: WorldName,
): { name: string; spec: ScenarioSpec; warnings: string[] } {
  const converted = documents.map((document) => convert(document, world));
  const longestMs = Math.max(...converted.map(({ spec }) => spec.durationMs ?? 0));
  const duration = `${Math.min(MAX_DURATION_MS, longestMs + AFTERMATH_MS)}ms`;
  return {
    name: converted.map(({ metadata }) => metadata.name).join('+'),
    spec: { duration, faults: converted.flatMap(({ faults }) => faults) },
    warnings: world === 'machines' ? converted.flatMap(approximationsOf) : [],
  };
}

function convert(document: Manifest, world: WorldName): Experiment & { faults: StepSpec[] } {
  const findings = new Findings();
  const checked = <T>(result: T): T => {
    const { causes } = findings;
    if (causes.length === 0) return result;
    throw locate(new TroupeError('INVALID', causesText(causes), { details: { causes } }), document);
  };
  const { kind, metadata, spec } = document.value as Partial<Experiment>;
  checked(oneOf(...Object.keys(KIND_FIELDS))(kind, 'kind', findings));
  const hasPackets = kind === 'NetworkChaos' && world === 'machines';
  const fields = hasPackets ? PACKET_FIELDS : KIND_FIELDS[kind as keyof typeof KIND_FIELDS];
  if (
    kind === 'NetworkChaos' &&
    !hasPackets &&
    /^(delay|netem|bandwidth|duplicate|corrupt)$/.test(spec?.action ?? '')
  )
    checked(
      findings.forbidden('spec.action', `no fault matches ${spec!.action}: use partition, or a loss of 100`),
    );
  const read = record<Experiment>({
    apiVersion: required(oneOf(`${GROUP}/v1alpha1`)),
    kind: unchecked,
    metadata: required(record({ name: required(text), namespace: optional(text, 'default') })),
    spec: required(record({ ...fields, ...POD_SELECTOR, durationMs: optional(positiveDuration) })),
    status: unchecked,
  });
  const identity = { name: metadata?.name, namespace: metadata?.namespace };
  const experiment = checked(read({ ...(document.value as object), metadata: identity }, '', findings));
  return checked({ ...experiment, faults: (hasPackets ? packetFaultsOf : faultsOf)(experiment, findings) });
}

function faultsOf(experiment: Experiment, findings: Findings): StepSpec[] {
  const { action, mode, durationMs, gracePeriod, containerNames = [], loss } = experiment.spec;
  const { count, targets } = selectionOf(experiment, experiment.spec, 'spec', findings);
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

/** Chaos Mesh's `selector` is a step's `target`, and its `target` is the step's `peers`. */
function packetFaultsOf(experiment: Experiment, findings: Findings): StepSpec[] {
  const { metadata, spec } = experiment;
  const { count, targets } = selectionOf(experiment, spec, 'spec', findings);
  const other = spec.target && selectionOf(experiment, spec.target, 'spec.target', findings);
  const sides = other?.targets.map((peers) => ({ peers, peerCount: other.count })) ?? [{}];
  const effects = effectsOf(experiment, findings);
  // Each step picks its pods by itself, so an experiment can become several steps only if there is nothing to pick.
  if (sides.length > 1 && count !== 'all')
    findings.forbidden('spec.mode', 'several namespaces or pod names in spec.target need mode all');
  if (targets.length > 1 && other && other.count !== 'all')
    findings.forbidden('spec.target.mode', 'several namespaces or pod names in spec.selector need mode all');
  if (effects.length > 1 && (count !== 'all' || (other && other.count !== 'all')))
    findings.forbidden('spec.action', 'delay together with loss needs mode all, also in spec.target');
  const base = {
    name: metadata.name,
    at: '0s',
    count,
    direction: DIRECTIONS[spec.direction ?? 'to'],
    ...(spec.durationMs && { duration: `${spec.durationMs}ms` }),
  };
  return targets.flatMap((target) =>
    sides.flatMap((side) =>
      effects.map((effect) => ({ ...base, ...side, ...effect, target: { kind: 'Pod', ...target } })),
    ),
  );
}

type PacketEffect =
  | { type: 'partition' }
  | { type: 'network-delay'; delay: string }
  | { type: 'network-loss'; percent: number };

function effectsOf({ spec }: Experiment, findings: Findings): PacketEffect[] {
  const { action, delay, loss, target } = spec;
  for (const field of ['delay', 'loss'] as const) {
    if (action === field && !spec[field]) findings.required(`spec.${field}`);
    if (action !== field && action !== 'netem' && spec[field])
      findings.forbidden(`spec.${field}`, `needs the action ${field} or netem`);
  }
  if (action === 'netem' && !delay && !loss) findings.required('spec.delay', 'set delay or loss');
  // A partition without peers would cut off the pod's whole node.
  if (action === 'partition')
    return [target ? { type: 'partition' } : { type: 'network-loss', percent: 100 }];
  const effects: PacketEffect[] = [];
  if (delay) effects.push({ type: 'network-delay', delay: `${delay.latencyMs}ms` });
  if (loss)
    effects.push({
      type: 'network-loss',
      percent: percent(Number(loss.loss) || loss.loss, 'spec.loss.loss', findings) as number,
    });
  return effects;
}

/** The correlation of a delay applies only to its jitter, and that of a loss only if some packets pass. */
function approximationsOf({ kind, metadata, spec: { delay, loss } }: Experiment): string[] {
  const isCorrelated = Number(loss?.correlation ?? 0) !== 0 && Number(loss?.loss) < 100;
  return [
    ...(delay?.jitterMs ? ['spec.delay.jitter has no effect, because each packet gets the same delay'] : []),
    ...(isCorrelated ? ['spec.loss.correlation has no effect, because packets are lost independently'] : []),
  ].map((warning) => `${kind} ${metadata.name}: ${warning}`);
}

function selectionOf({ metadata }: Experiment, pods: PodSelector, path: string, findings: Findings) {
  const count = countOf(pods, path, findings);
  const targets = targetsOf(pods.selector, metadata.namespace, path, findings);
  if (targets.length > 1 && count !== 'all')
    findings.forbidden(`${path}.selector`, 'several namespaces or pod names need mode all');
  return { count, targets };
}

/** `random-max-percent` takes its maximum, which is the worst case. */
function countOf({ mode, value }: PodSelector, path: string, findings: Findings): Count {
  if (mode === 'one' || mode === 'all') return mode === 'one' ? 1 : mode;
  const given = /^\d+$/.test(value ?? '') ? Number(value) : value;
  const amount = integer(1, mode === 'fixed' ? 10_000 : 100)(given, `${path}.value`, findings);
  return mode === 'fixed' ? amount : `${amount}%`;
}

/** As in Chaos Mesh, `pods` overrides the other selectors, and the default namespace is that of the experiment. */
function targetsOf(given: Selector, defaultNamespace: string, path: string, findings: Findings) {
  const { namespaces = [], labelSelectors = {}, expressionSelectors = [], pods = {} } = given;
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
  const selector = selectorText(terms.join(), `${path}.selector`, findings);
  return (namespaces.length > 0 ? namespaces : [defaultNamespace]).map((namespace) => ({
    namespace,
    ...(selector && { selector }),
  }));
}
