// The Pod Security Standards that a namespace's labels select, and the evaluation of a pod against one.
import type { Cause } from '../../../schemas/errors.ts';
import { Findings } from '../../../schemas/findings.ts';
import type { Container } from '../../../schemas/pod/container.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import { BASELINE } from './baseline.ts';
import { RESTRICTED } from './restricted.ts';
import type { Check, Violation } from './subject.ts';

const PREFIX = 'pod-security.kubernetes.io/';
const LEVELS = ['privileged', 'baseline', 'restricted'];
const VERSION = /^(latest|v1\.(0|[1-9]\d*))$/;

type Mode = 'enforce' | 'audit' | 'warn';

export interface Standard {
  readonly level: string;
  readonly version: string;
}

export type Modes = Readonly<Record<Mode, Standard>> & { readonly errors: readonly Cause[] };

export interface PodOrTemplate {
  readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> };
  readonly spec?: PodSpec;
}

export const nameOf = ({ level, version }: Standard): string => `"${level}:${version}"`;
export const isStricter = (a: Standard, b: Standard): boolean =>
  LEVELS.indexOf(a.level) > LEVELS.indexOf(b.level);

/** Undefined without Pod Security labels. A stored `enforce` level that is invalid counts as restricted. */
export function modesOf(labels: Readonly<Record<string, string>> = {}): Modes | undefined {
  if (!Object.keys(labels).some((key) => key.startsWith(PREFIX))) return undefined;
  const findings = new Findings();
  const read = (mode: Mode): Standard => {
    const key = `${PREFIX}${mode}`;
    let { [key]: level = 'privileged', [`${key}-version`]: version = 'latest' } = labels;
    if (!LEVELS.includes(level)) {
      findings.invalid(`metadata.labels[${key}]`, level, `must be one of ${LEVELS.join(', ')}`);
      level = mode === 'enforce' ? 'restricted' : 'privileged';
    }
    if (!VERSION.test(version)) {
      findings.invalid(`metadata.labels[${key}-version]`, version, 'must be "latest" or "v1.x"');
      version = 'latest';
    }
    return { level, version };
  };
  const [enforce, audit, warn] = [read('enforce'), read('audit'), read('warn')];
  // By default, a workload gets a warning when its pods would be rejected.
  const implied = {
    level: enforce.level,
    version: (labels[`${PREFIX}warn-version`] ? warn : enforce).version,
  };
  return { enforce, audit, warn: labels[`${PREFIX}warn`] ? warn : implied, errors: findings.causes };
}

export function allContainers(spec: PodSpec): Container[] {
  return [...(spec.initContainers ?? []), ...spec.containers, ...(spec.ephemeralContainers ?? [])];
}

export function violationsOf({ metadata, spec }: PodOrTemplate, standard: Standard): Violation[] {
  if (standard.level === 'privileged' || !spec) return [];
  const version =
    standard.version === 'latest' ? Number.POSITIVE_INFINITY : Number(standard.version.slice(3));
  const added = standard.level === 'restricted' ? RESTRICTED.filter(({ since }) => version >= since) : [];
  const checks: Check[] = [
    ...Object.values(BASELINE).filter((check) => !added.some(({ replaces }) => replaces === check)),
    ...added.map(({ check }) => check),
  ];
  const subject = {
    spec,
    version,
    annotations: metadata?.annotations ?? {},
    containers: allContainers(spec),
  };
  return checks.map((check) => check(subject)).filter((violation) => violation !== undefined);
}
