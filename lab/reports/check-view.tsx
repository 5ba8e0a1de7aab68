// The figures of a check's page: each finding beside its fix, and the experiments that ran.
import { groupBy } from '../../schemas/group-by.ts';
import { toYaml } from '../../schemas/manifest.ts';
import { CAUSES, type CheckReport, type Edit, type Finding } from '../check/findings.ts';
import { editText } from '../check/patch.ts';
import { byWorkload } from '../check/summary.ts';
import { newMark, rerunText } from './check-text.ts';
import type { Drawing } from './model.ts';

const TONES = { error: 'bad', warning: 'warn', info: 'idle' } as const;
const CSS = `
article { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 380px), 1fr)); gap: 0 28px; }
article { padding: 4px 0 12px; border-top: 1px solid var(--line); }
article > * { min-width: 0; }
article h3 { grid-column: 1 / -1; font-size: 15px; }
dl { display: grid; grid-template-columns: 6.5em 1fr; gap: 4px 8px; margin: 6px 0; }
dt { color: var(--muted); }
dd { margin: 0; overflow-wrap: anywhere; }
article pre { margin: 6px 0; text-indent: 0; overflow-wrap: anywhere; }
`;

export const findingDrawing = (finding: Finding): Drawing => ({
  view: <FindingView finding={finding} />,
  css: CSS,
});

/** `findings` are those that do not fail the check. */
export function overviewDrawing(
  findings: readonly Finding[],
  experiments: CheckReport['experiments'],
): Drawing {
  const byLabel = [...groupBy(experiments, ({ workload }) => workload)];
  const view = (
    <>
      {byWorkload(findings).map(([workload, group]) => (
        <section class="card" key={workload}>
          <h2>{workload}</h2>
          {group.map((finding) => (
            <FindingView key={finding.id} finding={finding} />
          ))}
        </section>
      ))}
      {byLabel.length > 0 && (
        <section class="card">
          <h2>Experiments</h2>
          <ul>
            {byLabel.map(([label, own]) => (
              <li key={label}>{`${label}: ${own.map(({ name }) => name).join(', ')}`}</li>
            ))}
          </ul>
        </section>
      )}
    </>
  );
  return { view, css: CSS };
}

function FindingView({ finding }: { finding: Finding }) {
  const { id, severity, experiment, effect, cause, advice, file, line, object, path, patch, replay } =
    finding;
  return (
    <article>
      <h3>
        <span class="badge" data-tone={TONES[severity]}>
          {severity}
        </span>{' '}
        {CAUSES[id]} <code class="muted">{id}</code>
        {newMark(finding)}
      </h3>
      <dl>
        <dt>Experiment</dt>
        <dd>{experiment.description}</dd>
        <dt>Effect</dt>
        <dd>
          <strong>{effect}</strong>
        </dd>
        <dt>Cause</dt>
        <dd>{cause}</dd>
        <dt>Field</dt>
        <dd>
          <code>{`${file}:${line}`}</code>, <code>{path}</code> of {object}
          {finding.valuesKey && (
            <>
              , from the value <code>{finding.valuesKey}</code>
            </>
          )}
        </dd>
        <dt>Replay</dt>
        <dd>
          <code>{replay}</code>
        </dd>
      </dl>
      <div>
        <p>
          <strong>Fix:</strong> {advice}
        </p>
        {patch && <pre>{patch.edits.map(editYaml).join('\n')}</pre>}
        {patch && (
          <p>
            <span class="badge" data-tone={patch.fixed ? 'good' : 'warn'}>
              {patch.fixed ? 'verified' : 'not verified'}
            </span>{' '}
            {rerunText(patch)}
          </p>
        )}
      </div>
    </article>
  );
}

function editYaml(edit: Edit): string {
  const { object, path, value } = edit;
  if (value === undefined) return `# ${editText(edit)}`;
  return `# ${path ? 'in' : 'add'} ${object}\n${toYaml(path ? { [path]: value } : value).trimEnd()}`;
}
