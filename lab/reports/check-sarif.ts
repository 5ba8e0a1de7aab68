// Formats a check as SARIF 2.1.0, which code scanning tools show at the line of each finding.
import { CAUSES, type CauseId, type Finding, keyOf } from '../check/findings.ts';
import type { JudgedCheck } from './check-outcome.ts';

export function checkSarif(
  { verdict, findings, accepted, gaps, assumptions, warnings }: JudgedCheck,
  version: string,
): string {
  const all = [...findings, ...accepted];
  const ids = [...new Set(all.map(({ id }) => id))];
  const rules = ids.map((id) => ({ id, shortDescription: { text: CAUSES[id] } }));
  const notifications = [
    ...assumptions.map((text) => ({ level: 'note', message: { text: `Assumed: ${text}` } })),
    ...warnings.map((text) => ({ level: 'warning', message: { text } })),
    ...gaps.map((text) => ({ level: 'error', message: { text: `Not tested: ${text}` } })),
  ];
  const run = {
    tool: { driver: { name: 'troupe sim check', version, rules } },
    // A reader may discard the results of a run that was not successful, so one that fails the check is.
    invocations: [{ executionSuccessful: verdict !== 'untested', toolExecutionNotifications: notifications }],
    results: all.map((finding) => resultOf(finding, ids)),
  };
  const $schema = 'https://json.schemastore.org/sarif-2.1.0.json';
  return `${JSON.stringify({ $schema, version: '2.1.0', runs: [run] }, null, 2)}\n`;
}

function resultOf(finding: Finding, ids: readonly CauseId[]): object {
  const { id, severity, object, path, message, advice, file, line, seed, replay, patch, acceptedBy } =
    finding;
  const encoded = file.replace(/^\.\//, '').split('/').map(encodeURIComponent).join('/');
  const uri = file.startsWith('/') ? `file://${encoded}` : encoded;
  return {
    ruleId: id,
    ruleIndex: ids.indexOf(id),
    level: severity === 'info' ? 'note' : severity,
    // Square brackets would start a link.
    message: { text: `${object}: ${message} ${advice}.`.replace(/[[\]]/g, '\\$&') },
    locations: [
      {
        physicalLocation: { artifactLocation: { uri }, region: { startLine: line } },
        logicalLocations: [{ name: path, fullyQualifiedName: `${object} ${path}` }],
      },
    ],
    partialFingerprints: { 'troupe/v1': keyOf(finding) },
    ...(finding.isNew !== undefined && { baselineState: finding.isNew ? 'new' : 'unchanged' }),
    ...(acceptedBy && { suppressions: [{ kind: 'external', justification: acceptedBy }] }),
    properties: { seed, replay, patch },
  };
}
