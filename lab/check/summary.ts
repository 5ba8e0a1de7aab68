// Turns the observations of a check into its report: locates them in the files, merges repeats and applies acceptances.
import type { KubeObject } from '../../schemas/object.ts';
import type { CheckOptions } from './check.ts';
import { accepts } from './config.ts';
import {
  type CheckReport,
  type Finding,
  isAdvisory,
  keyOf,
  type Observation,
  type Patch,
  SEVERITIES,
} from './findings.ts';
import { skippedPath } from './gaps.ts';

export interface Result {
  readonly experiment: string;
  readonly observation: Observation;
  readonly patch?: Patch;
}

type Collected = Pick<CheckReport, 'experiments' | 'gaps' | 'assumptions' | 'runs'> & {
  readonly results: readonly Result[];
};

const rankOf = (one: Observation): number => 2 * SEVERITIES.indexOf(one.severity) + Number(isAdvisory(one));
export const bySeverity = (left: Observation, right: Observation): number => rankOf(left) - rankOf(right);

export function summarize(options: CheckOptions, collected: Collected): CheckReport {
  const { input, config, seed, only } = options;
  const { results, experiments, runs } = collected;
  const sorted = [...results].sort((left, right) => bySeverity(left.observation, right.observation));
  const unique = sorted.filter(
    ({ observation }, index) =>
      sorted.findIndex((one) => keyOf(one.observation) === keyOf(observation)) === index,
  );
  const all = unique.map((result) => findingOf(options, result));
  const findings = all.filter(({ acceptedBy }) => acceptedBy === undefined);
  const unused = only ? [] : config.accept.filter((one) => !all.some((finding) => accepts(one, finding)));
  const scenarios = input.labDocuments.filter(({ value }) => (value as KubeObject).kind === 'Scenario');
  const cluster = config.hasNodes
    ? []
    : ['The cluster has three zones of nodes, with the labels that the pods select'];
  return {
    findings: byWorkload(findings).flatMap(([, group]) => group),
    accepted: all.filter(({ acceptedBy }) => acceptedBy !== undefined),
    experiments,
    gaps: [...input.skipped.map(skippedPath), ...collected.gaps],
    assumptions: [
      ...cluster,
      ...input.assumptions,
      ...collected.assumptions,
      ...unique.flatMap(({ observation }) => observation.assumption ?? []),
    ],
    warnings: [
      ...input.warnings,
      ...scenarios.map(({ file }) => `${file} is not used: run it with troupe sim run --scenario ${file}`),
      ...unused.map(
        ({ id, object, origin }) =>
          `${id} is accepted but was not found${object ? ` on ${object.replace(' ', '/')}` : ''} (${origin})`,
      ),
    ],
    seed,
    runs,
  };
}

/** In the order of each workload's first finding. */
export function byWorkload(findings: readonly Finding[]): [string, Finding[]][] {
  const workloads = [...new Set(findings.map(({ workload }) => workload))];
  return workloads.map((label) => [label, findings.filter(({ workload }) => workload === label)]);
}

function findingOf({ input, config, seed, replayOf }: CheckOptions, result: Result): Finding {
  const { id, severity, object, path, workload = object, effect, cause, advice, run } = result.observation;
  const own = input.sources.get(object) ?? input.previousSources?.get(object);
  const valuesKey = own?.valuesKeyOf?.(path);
  const source = own ?? input.sources.get(workload);
  const found = {
    id,
    severity,
    object,
    path,
    message: `${run.description}. ${effect}. ${cause}.`,
    workload,
    file: source?.file ?? '',
    line: own?.lineOf(path) ?? source?.line ?? 1,
    ...(valuesKey && { valuesKey }),
    experiment: { name: result.experiment, description: run.description },
    effect,
    cause,
    advice,
    advisory: isAdvisory(result.observation),
    ...(result.patch && { patch: result.patch }),
    seed,
  };
  const finding = { ...found, replay: replayOf(found, run.replay) };
  const acceptedBy = config.accept.find((one) => accepts(one, finding))?.origin;
  return acceptedBy === undefined ? finding : { ...finding, acceptedBy };
}
