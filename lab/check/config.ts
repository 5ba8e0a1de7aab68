// The configuration of a check, and the findings that it or an annotation accepts.
import { UsageError } from '../../daemon/usage-error.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { causesText, Findings } from '../../schemas/findings.ts';
import { locate, type Manifest } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { oneOf, optional, required } from '../../schemas/options.ts';
import { listOf, matching, record, text } from '../scenarios/fields.ts';
import { parseScenario } from '../scenarios/parse.ts';
import type { ClusterLayout, ImageBehavior } from '../scenarios/scenario.ts';
import type { ScenarioSpec } from '../scenarios/spec.ts';
import { CAUSES, type Finding } from './findings.ts';
import { type CheckInput, LAB_API_VERSION } from './input.ts';

export const ACCEPT_ANNOTATION = 'lab.troupe.dev/accept';

export interface Acceptance {
  readonly id: string;
  /** A label in lower case, such as `deployment default/web`. Absent: every object. */
  readonly object?: string;
  /** The file and line, and the reason if there is one. */
  readonly origin: string;
}

export interface CheckConfig {
  readonly cluster: ClusterLayout;
  /** False if the nodes are derived from the manifests. */
  readonly hasNodes: boolean;
  readonly images: readonly ImageBehavior[];
  readonly accept: readonly Acceptance[];
  readonly document?: Manifest;
}

interface ConfigSpec extends Pick<ScenarioSpec, 'cluster' | 'images'> {
  readonly accept?: readonly { readonly id: string; readonly object?: string; readonly reason?: string }[];
}

const unchecked = optional((value) => value);
const acceptance = record({
  id: required(oneOf(...Object.keys(CAUSES))),
  object: optional(matching('KIND/NAME or KIND/NAMESPACE/NAME', /^[^/\s]+(\/[^/\s]+){1,2}$/)),
  reason: optional(text),
});
const configFile = record<{ spec: ConfigSpec }>({
  apiVersion: required(oneOf(LAB_API_VERSION)),
  kind: required(oneOf('Check')),
  metadata: unchecked,
  spec: required(record({ cluster: unchecked, images: unchecked, accept: optional(listOf(acceptance)) })),
});

/** Uses `given`, or else the Check among the manifests. Errors: `INVALID`, a UsageError. */
export function readConfig(input: CheckInput, given?: Manifest): CheckConfig {
  const found = input.labDocuments.filter(({ value }) => (value as KubeObject).kind !== 'Scenario');
  const [document, second] = given ? [given] : found;
  if (second)
    throw new UsageError(
      `${second.file}:${second.line}: only one Check is allowed: choose one with --config`,
    );
  try {
    const { cluster, images, accept = [] } = document ? specOf(document) : ({} as ConfigSpec);
    const scenario = parseScenario({ cluster, images });
    const listed = accept.map(({ id, object, reason }, index): Acceptance => {
      const position = `${document!.file}:${document!.lineOf(`spec.accept[${index}]`)}`;
      const origin = reason ? `${position}: ${reason}` : position;
      return { id, object: object?.toLowerCase().replace('/', ' '), origin };
    });
    return {
      cluster: { ...scenario.cluster, hosts: cluster?.hosts ?? 1 },
      hasNodes: cluster?.nodes !== undefined,
      images: scenario.images,
      accept: [...annotatedAcceptances(input), ...listed],
      document,
    };
  } catch (error) {
    throw error instanceof TroupeError && document ? locate(error, document) : error;
  }
}

function specOf({ value }: Manifest): ConfigSpec {
  const findings = new Findings();
  const { spec } = configFile(value, '', findings);
  const { causes } = findings;
  if (causes.length > 0) throw new TroupeError('INVALID', causesText(causes), { details: { causes } });
  return spec;
}

function annotatedAcceptances({ sources }: CheckInput): Acceptance[] {
  return [...sources].flatMap(([label, { value, file, lineOf }]) => {
    const ids = (value as KubeObject).metadata.annotations?.[ACCEPT_ANNOTATION];
    if (typeof ids !== 'string') return [];
    const origin = `${file}:${lineOf(`metadata.annotations[${ACCEPT_ANNOTATION}]`)}`;
    return (ids.match(/[^\s,]+/g) ?? []).map((id) => {
      if (Object.hasOwn(CAUSES, id)) return { id, object: label.toLowerCase(), origin };
      const known = Object.keys(CAUSES).join(', ');
      throw new UsageError(`${origin}: ${ACCEPT_ANNOTATION}: unknown finding "${id}": use one of ${known}`);
    });
  });
}

/** An object without a namespace matches that name in every namespace. */
export function accepts({ id, object }: Acceptance, finding: Finding): boolean {
  const labels = [finding.object, finding.workload].map((label) => label.toLowerCase());
  const names = labels.flatMap((label) => [label, label.replace(/ .*\//, ' ')]);
  return id === finding.id && (object === undefined || names.includes(object));
}
