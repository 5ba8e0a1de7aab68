// Compares a check with that of other manifests: the patched ones, to verify the patches, and the previous release, to
// tell which findings are new.
import { UsageError } from '../../daemon/usage-error.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type CheckReport, type Finding, SEVERITIES } from './findings.ts';
import type { CheckInput } from './input.ts';
import { valueAt } from './patch.ts';
import { SetupFailedError } from './trial.ts';
import { unverified } from './verification.ts';

export interface Checked {
  readonly input: CheckInput;
  readonly report: CheckReport;
  /** The experiments that could not start from these manifests. */
  readonly skipped: readonly string[];
}

/** The same for a finding whose object has moved in its file, or whose field has moved in a list. */
function identityOf({ id, object, path }: Finding, { sources }: CheckInput): string {
  const value = sources.get(object)?.value;
  const named = path.replace(/\[\d+\]/g, (index, at: number) => {
    const name = valueAt(value, `${path.slice(0, at)}${index}.name`);
    return name ? `[${name}]` : index;
  });
  const label = valueAt(value, 'metadata.generateName') ? object.replace(/\d+$/, '') : object;
  return `${id} ${label} ${named.replace('.initContainers[', '.containers[')}`;
}

/** The findings of `other` that are the same as one of `own`. */
function matchesOf(finding: Finding, own: Checked, { input, report }: Checked): Finding[] {
  const identity = identityOf(finding, own.input);
  return [...report.findings, ...report.accepted].filter((one) => identityOf(one, input) === identity);
}

/** A finding that has become more severe is new. */
const isNewSince = (earlier: Checked, later: Checked, finding: Finding): boolean =>
  matchesOf(finding, later, earlier).every(
    ({ severity }) => SEVERITIES.indexOf(severity) > SEVERITIES.indexOf(finding.severity),
  );

/** The message of an error that the manifests cause. Any other error is thrown. */
function inputProblem(error: unknown): string {
  if (error instanceof TroupeError || error instanceof UsageError || error instanceof SetupFailedError)
    return error.message;
  throw error;
}

/**
 * Withdraws the patches that fail the whole check. Those that remain have passed it together, both with and without
 * the patches of advice, since `--fix` writes one of these two sets. A set that fails is tried in halves.
 */
export async function withConfirmedPatches(
  first: Checked,
  checkWith: (patched: readonly Finding[]) => Promise<Checked>,
): Promise<CheckReport> {
  const { findings, accepted } = first.report;
  const confirmed: Finding[] = [];
  const reasons = new Map<Finding, string>();
  const confirm = async (candidates: readonly Finding[]): Promise<void> => {
    if (candidates.length === 0) return;
    // Patches apply in the order of the report.
    const patched = [...findings, ...accepted].filter(
      (one) => confirmed.includes(one) || candidates.includes(one),
    );
    const reason = await checkWith(patched).then((again) => objection(first, again, patched), inputProblem);
    if (!reason) confirmed.push(...candidates);
    else if (candidates.length === 1) reasons.set(candidates[0]!, reason);
    else {
      const half = Math.ceil(candidates.length / 2);
      await confirm(candidates.slice(0, half));
      await confirm(candidates.slice(half));
    }
  };
  await confirm(findings.filter(({ patch, advisory }) => patch?.fixed && !advisory));
  await confirm(findings.filter(({ patch, advisory }) => patch?.fixed && advisory));
  await confirm(accepted.filter(({ patch }) => patch?.fixed));
  const judged = (one: Finding): Finding =>
    reasons.has(one) ? { ...one, patch: unverified(one.patch!.edits, reasons.get(one)!) } : one;
  return { ...first.report, findings: findings.map(judged), accepted: accepted.map(judged) };
}

function objection(first: Checked, again: Checked, patched: readonly Finding[]): string | undefined {
  const [found] = [
    ...patched.flatMap((one) => matchesOf(one, first, again)),
    ...again.report.findings.filter((one) => !one.advisory && isNewSince(first, again, one)),
  ];
  if (found) return `With this patch, ${found.experiment.name} finds ${found.id} of ${found.workload}`;
  const skipped = again.skipped.find((one) => !first.skipped.includes(one));
  return skipped && `With this patch, ${skipped} does not start`;
}

/** Sets `isNew` of each finding. `checkPrevious` runs the named experiments on the previous release alone. */
export async function withNewMarked(
  checked: Checked,
  checkPrevious: (only: readonly string[]) => Promise<Checked>,
): Promise<CheckReport> {
  const { report } = checked;
  const { findings, accepted, warnings } = report;
  // What the upgrade finds belongs to this change, unless any rollout or install of the previous release has it too.
  const names = [...findings, ...accepted].flatMap(({ experiment: { name } }) =>
    name === 'upgrade' ? ['rollout', 'hooks'] : name,
  );
  if (names.length === 0) return report;
  const previous = await checkPrevious(names).catch(inputProblem);
  const isUnknown = typeof previous === 'string';
  const marked = (one: Finding): Finding => ({
    ...one,
    isNew: isUnknown || isNewSince(previous, checked, one),
  });
  return {
    ...report,
    findings: findings.map(marked),
    accepted: accepted.map(marked),
    warnings: isUnknown
      ? [
          ...warnings,
          `Every finding counts as new, because the previous release cannot be checked: ${previous}`,
        ]
      : warnings,
  };
}
