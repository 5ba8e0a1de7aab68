// The wording that the reports of a check share.
import { type CheckReport, type Finding, type Patch, SEVERITIES } from '../check/findings.ts';
import { editText } from '../check/patch.ts';
import { pluralize } from './report.ts';

export function checkSummary({ findings, accepted, experiments }: CheckReport): string {
  const counts = SEVERITIES.flatMap((severity) => {
    const own = findings.filter((finding) => finding.severity === severity);
    if (!own[0]) return [];
    const added = own[0].isNew === undefined ? '' : ` (${own.filter(({ isNew }) => isNew).length} new)`;
    return pluralize(own.length, severity === 'info' ? 'note' : severity) + added;
  });
  const workloads = new Set(experiments.map(({ workload }) => workload)).size;
  const parts = [
    counts.join(', ') || 'no findings',
    ...(accepted.length > 0 ? [`${accepted.length} accepted`] : []),
  ];
  return `${parts.join(', ')} in ${pluralize(experiments.length, 'experiment')} on ${pluralize(workloads, 'workload')}`;
}

export const newMark = ({ isNew }: Finding): string => (isNew ? '  (new)' : '');

export const findingTitle = (finding: Finding): string =>
  `${finding.severity.toUpperCase()} ${finding.id}  ${finding.file}:${finding.line}${newMark(finding)}`;

export const rerunText = ({ fixed, reason }: Patch): string =>
  fixed
    ? 'Verified: with this patch the finding is gone and the requests succeed'
    : `Not verified: ${reason}`;

/** Each row is a heading and its text. A row without a heading continues the previous one. */
export function findingRows(finding: Finding): [string, string][] {
  const { experiment, effect, cause, advice, object, workload, path, valuesKey, patch, replay } = finding;
  const patchLines = patch ? [...patch.edits.map(editText), rerunText(patch)] : [];
  return [
    ['Experiment', experiment.description],
    ['Effect', effect],
    ['Cause', cause],
    ['Field', object === workload ? path : `${path} of ${object}`],
    ...(valuesKey ? [['Values', valuesKey] as [string, string]] : []),
    ['Fix', advice],
    ...patchLines.map((line, index): [string, string] => [index === 0 ? 'Patch' : '', line]),
    ['Replay', replay],
  ];
}

export const findingLines = (finding: Finding): string[] =>
  findingRows(finding).map(([heading, text]) => `${(heading && `${heading}:`).padEnd(12)}${text}`);
