// The figures of a scenario's report: each failure with its timeline, the targets of the faults, and the logs.
import type { VNode } from 'preact';
import { TIMELINE_CSS, Timeline } from '../../dashboard/timeline/timeline.tsx';
import { runLanes } from '../dashboard/lanes.ts';
import type { RunResult } from '../engine/result.ts';
import { CheckTable } from './check-table.tsx';
import { EVIDENCE_CSS, Evidence, LogExcerpt } from './evidence-view.tsx';
import type { Drawing } from './model.ts';
import { exampleTitle, type FailureReport, hitsText, type Report, shortList } from './report.ts';

const css = TIMELINE_CSS + EVIDENCE_CSS;

export const failureDrawing = (failure: FailureReport): Drawing => ({
  view: <Failure failure={failure} />,
  css,
});

export function runsDrawing(report: Report): Drawing {
  const { failures, passingExample } = report;
  const example = failures[0]?.example ?? passingExample;
  const view = (
    <>
      {example && <CheckTable timeline={example.timeline} />}
      {report.faults.length > 0 && <FaultTable report={report} />}
      {passingExample && (
        <section class="card">
          <h2>{`Seed ${passingExample.seed} violated no invariant`}</h2>
          <RunTimeline run={passingExample} />
        </section>
      )}
      {example && <Evidence run={example} />}
    </>
  );
  return { view, css };
}

export function RunTimeline({ run }: { readonly run: RunResult }): VNode | null {
  const groups = runLanes(run);
  if (groups.length === 0 || run.endMs <= 0) return null;
  const marker = run.violation && { atMs: run.violation.atMs, label: 'Violated' };
  return (
    <>
      <Timeline groups={groups} endMs={run.endMs} marker={marker} />
      {run.timeline.isTruncated && <p class="muted">The run had too many changes, so the bars end early.</p>}
    </>
  );
}

function Failure({ failure }: { readonly failure: FailureReport }): VNode {
  const { seeds, example, repeat } = failure;
  const [, ...laterLines] = example.violation!.message.split('\n');
  return (
    <>
      {laterLines.length > 0 && <p class="message">{laterLines.join('\n')}</p>}
      {example.violation?.cause && (
        <p>
          <strong>Cause:</strong> {example.violation.cause}
        </p>
      )}
      {seeds.length > 1 && <p class="muted">{`${seeds.length} seeds: ${shortList(seeds, 20)}`}</p>}
      <h3>{exampleTitle(failure)}</h3>
      <RunTimeline run={example} />
      <pre>{example.explanation.join('\n')}</pre>
      <LogExcerpt run={example} />
      {repeat && (
        <p>
          To repeat it: <code>{repeat}</code>
        </p>
      )}
    </>
  );
}

function FaultTable({ report }: { readonly report: Report }): VNode {
  return (
    <section class="card scroll">
      <h2>Faults</h2>
      <table>
        <thead>
          <tr>
            <th>Fault</th>
            <th>Path</th>
            <th class="number">Seeds</th>
            <th class="number">Hits</th>
            <th>Affected</th>
          </tr>
        </thead>
        <tbody>
          {report.faults.map((fault) => (
            <tr key={fault.stepId}>
              <td>{fault.name ?? fault.type}</td>
              <td>
                <code>{fault.stepId}</code>
              </td>
              <td class="number">{`${fault.runs} of ${report.seeds.length}`}</td>
              <td class="number">{fault.hits}</td>
              <td>
                {fault.hits > 0 ? (
                  hitsText(fault)
                ) : (
                  <span class="badge" data-tone="warn">
                    Never hit
                  </span>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
