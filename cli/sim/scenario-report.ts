// Prints the report of a scenario, which starts with what each fault has hit.
import { clientLines, hitsText, type Report } from '../../lab/reports/report.ts';
import type { Outcome } from '../../lab/reports/test-error.ts';
import { reportParagraphs } from '../../lab/reports/text.ts';
import { oneLine } from '../print/table.ts';
import { alignTabs, TABLE_TABS } from '../print/tabs.ts';
import type { Session } from '../session.ts';
import { deliver, paragraphsText, type ReportFlags } from './deliver.ts';

/** Resolves to the exit code. */
export function deliverScenario(
  session: Session,
  outcome: Outcome<Report>,
  flags: ReportFlags,
): Promise<number> {
  return deliver(session, outcome, flags, scenarioText(outcome));
}

export function scenarioText({ report, result }: Outcome<Report>): string {
  const { seeds, faults, failures, passingExample } = result;
  const rows = faults.map((fault) =>
    [
      fault.name ?? fault.type,
      `${fault.runs}/${seeds.length}`,
      `${fault.hits}`,
      hitsText(fault) || 'never hit',
    ]
      .map(oneLine)
      .join('\t'),
  );
  const table = alignTabs(['FAULT\tSEEDS\tHITS\tAFFECTED', ...rows].join('\n'), TABLE_TABS).split('\n');
  return paragraphsText([
    rows.length > 0 ? table : [],
    failures.length === 0 && passingExample ? clientLines(passingExample) : [],
    ...reportParagraphs(report),
  ]);
}
