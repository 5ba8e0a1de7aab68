// The figures of a NATS program's report: a sequence diagram for each failure, and a table of the faults.
import { groupBy } from '../../schemas/group-by.ts';
import type { NatsEvent, NatsRunResult } from '../nats/result.ts';
import type { Drawing } from './model.ts';

const TONES = { passed: 'good', failed: 'bad', 'timed-out': 'warn', 'not-reached': 'warn' };
const CSS = `
pre { text-indent: 0; }
.difference { color: var(--bad); font-weight: 600; }
.sequence { display: grid; min-width: 720px; margin-top: 16px; row-gap: 8px; }
.lane { grid-row: 1; justify-self: center; padding: 3px 14px; border: 1px solid var(--line); border-radius: 6px; }
.lane { background: var(--page); font-weight: 600; white-space: nowrap; }
.lifeline { border-left: 1px solid var(--line); margin-top: -8px; }
.event { --ink: var(--muted); position: relative; padding: 0 12px 2px; text-align: center; overflow-wrap: anywhere; }
.event code { background: var(--card); }
.event.fault { --ink: var(--fault); color: var(--fault); }
.event.fault code { font-weight: 700; }
.left, .right { border-bottom: 2px solid var(--ink); }
.left.fault, .right.fault { border-bottom-style: dashed; }
.left::after, .right::after { content: ''; position: absolute; bottom: -6px; border: 5px solid transparent; }
.right::after { right: -5px; border-left: 9px solid var(--ink); }
.left::after { left: -5px; border-right: 9px solid var(--ink); }
.note { justify-self: center; border: 1px solid var(--ink); border-radius: 6px; background: var(--card); }
td .badge { display: inline-block; margin: 2px 4px 2px 0; font-weight: 400; }
`;

export function runDrawing(
  differences: readonly string[],
  events: readonly NatsEvent[],
  closing: readonly string[],
): Drawing {
  const view = (
    <div>
      {differences.map((line) => (
        <p class="difference" key={line}>
          {line}
        </p>
      ))}
      {events.length > 0 && <Sequence events={events} />}
      <pre>{closing.join('\n')}</pre>
    </div>
  );
  return { view, css: CSS };
}

export const faultsDrawing = (runs: readonly NatsRunResult[]): Drawing => ({
  view: <Faults runs={runs} />,
  css: CSS,
});

/** Each lane has two columns of the grid, and its lifeline runs between them. */
function Sequence({ events }: { events: readonly NatsEvent[] }) {
  const rank = (name: string): number => ({ client: 0, NATS: 1, HTTP: 3 })[name] ?? 2;
  const lanes = [...new Set(events.flatMap(({ actor, peer = actor }) => [actor, peer]))]
    .sort()
    .sort((a, b) => rank(a) - rank(b));
  const lineOf = (name: string): number => 2 * lanes.indexOf(name) + 2;
  const around = (name: string): string => `${lineOf(name) - 1} / span 2`;
  return (
    <div class="scroll">
      <div class="sequence" style={{ gridTemplateColumns: `repeat(${2 * lanes.length}, minmax(0, 1fr))` }}>
        {lanes.map((name) => (
          <div class="lane" key={name} style={{ gridColumn: around(name) }}>
            {name}
          </div>
        ))}
        {lanes.map((name) => (
          <div
            class="lifeline"
            key={name}
            style={{ gridArea: `2 / ${lineOf(name)} / ${events.length + 3}` }}
          />
        ))}
        {events.map(({ actor, peer, isIncoming = false, isFault, text }, index) => {
          const shape = !peer ? 'note' : lineOf(actor) < lineOf(peer) !== isIncoming ? 'right' : 'left';
          const gridColumn = peer ? `${lineOf(actor)} / ${lineOf(peer)}` : around(actor);
          return (
            <div
              class={`event ${shape}${isFault ? ' fault' : ''}`}
              key={index}
              style={{ gridRow: `${index + 2}`, gridColumn }}
            >
              <code>{`${index + 1}. ${text}`}</code>
            </div>
          );
        })}
      </div>
    </div>
  );
}

function Faults({ runs }: { runs: readonly NatsRunResult[] }) {
  return (
    <section class="card">
      <h2>Faults</h2>
      <table>
        {[...groupBy(runs, ({ fault }) => fault.id.split(':')[0]!)].map(([type, group]) => (
          <tr key={type}>
            <td>{type}</td>
            <td>
              {group.map(({ fault, outcome }) => (
                <span class="badge" key={fault.id} data-tone={TONES[outcome]} title={fault.description}>
                  {fault.id.slice(type.length + 1)}
                  {outcome !== 'passed' && ` ${outcome}`}
                </span>
              ))}
            </td>
          </tr>
        ))}
      </table>
    </section>
  );
}
