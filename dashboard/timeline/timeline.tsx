// A timeline of labelled bars in lanes. It has no state, so it renders the same on a server and in a browser.
import type { VNode } from 'preact';
import type { Lane, LaneGroup, Tone } from '../model/lanes.ts';
import { ticksUntil, timeLabel } from './axis.ts';

export interface TimelineProps {
  readonly groups: readonly LaneGroup[];
  readonly endMs: number;
  /** A vertical line, such as the moment of a violation. */
  readonly marker?: { readonly atMs: number; readonly label: string };
  /** The time that the dashboard shows. */
  readonly cursorMs?: number;
  /** Prints a point of the axis. Default: as a duration. */
  readonly labelAt?: (ms: number) => string;
}

/** Converts a time to a CSS percentage of the width. */
type Scale = (ms: number) => string;

export function Timeline({ groups, endMs, marker, cursorMs, labelAt = timeLabel }: TimelineProps): VNode {
  const scale: Scale = (ms) => `${((100 * Math.max(0, ms)) / Math.max(1, endMs)).toFixed(3)}%`;
  return (
    <div class="scroll">
      <div class="timeline">
        <div class="timeline-grid">
          {ticksUntil(endMs).map((ms) => (
            <div key={ms} class="timeline-tick" style={{ left: scale(ms) }}>
              <span>{labelAt(ms)}</span>
            </div>
          ))}
          {cursorMs !== undefined && <div class="timeline-cursor" style={{ left: scale(cursorMs) }} />}
          {marker && (
            <div class="timeline-marker" style={{ left: scale(marker.atMs) }}>
              <span>{`${marker.label} at ${timeLabel(marker.atMs)}`}</span>
            </div>
          )}
        </div>
        {groups.map(({ title, lanes }) => (
          <section key={title} aria-label={title}>
            <h4>{title}</h4>
            {lanes.map((lane, index) => (
              <LaneRow key={index} lane={lane} scale={scale} labelAt={labelAt} />
            ))}
          </section>
        ))}
      </div>
      <Legend groups={groups} />
    </div>
  );
}

function LaneRow({
  lane,
  scale,
  labelAt,
}: {
  readonly lane: Lane;
  readonly scale: Scale;
  readonly labelAt: Scale;
}): VNode {
  return (
    <div class="timeline-lane">
      <div class="timeline-label" title={`${lane.label} ${lane.detail ?? ''}`.trim()}>
        {lane.href ? <a href={lane.href}>{lane.label}</a> : lane.label}{' '}
        <span class="muted">{lane.detail}</span>
      </div>
      <div class="timeline-track">
        {lane.bars.map(({ startMs, endMs, label, text, tone }, index) => (
          <div
            key={index}
            class="timeline-bar"
            data-tone={tone}
            title={`${text ?? label} from ${labelAt(startMs)} to ${labelAt(endMs)}`}
            style={{ left: scale(startMs), width: scale(endMs - startMs) }}
          >
            <span>{text ?? `${label}, ${timeLabel(endMs - startMs)}`}</span>
          </div>
        ))}
      </div>
    </div>
  );
}

function Legend({ groups }: Pick<TimelineProps, 'groups'>): VNode {
  const labels = new Map<Tone, Set<string>>();
  for (const { tone, label } of groups.flatMap(({ lanes }) => lanes.flatMap(({ bars }) => bars))) {
    labels.set(tone, (labels.get(tone) ?? new Set<string>()).add(label));
  }
  return (
    <ul class="timeline-legend">
      {[...labels].map(([tone, names]) => (
        <li key={tone}>
          <i data-tone={tone} />
          {[...names].join(' / ')}
        </li>
      ))}
    </ul>
  );
}

export const TIMELINE_CSS = `
.timeline { --labels: 250px; position: relative; min-width: 720px; margin-right: 24px; padding: 18px 0 6px; }
.timeline h4 { margin: 8px 0 2px; color: var(--muted); font-size: 11px; text-transform: uppercase; }
.timeline-grid { position: absolute; inset: 20px 0 0 var(--labels); font-size: 11px; white-space: nowrap; }
.timeline-tick { position: absolute; height: 100%; border-left: 1px solid var(--line); }
.timeline-tick span { position: absolute; top: -19px; translate: -50%; color: var(--muted); }
.timeline-marker { position: absolute; z-index: 3; height: 100%; border-left: 2px solid var(--bad); }
.timeline-cursor { position: absolute; z-index: 4; height: 100%; border-left: 2px solid var(--text); }
.timeline-marker span { position: absolute; top: 3px; right: 8px; color: var(--bad); background: var(--card); }
.timeline-lane { display: grid; grid-template-columns: var(--labels) 1fr; height: 24px; font-size: 13px; }
.timeline-lane:hover { background: var(--page); }
.timeline-label, .timeline-bar span { overflow: hidden; text-overflow: ellipsis; white-space: nowrap; }
.timeline-label { padding: 2px 10px 0 0; }
.timeline-track { position: relative; }
.timeline-bar { position: absolute; top: 2px; min-width: 3px; height: 20px; container-type: inline-size; }
.timeline-bar[data-tone=warn] { z-index: 1; }
.timeline-bar[data-tone=bad] { z-index: 2; }
.timeline-bar span { display: block; padding: 0 6px; font-size: 11px; line-height: 20px; }
@container (max-width: 56px) { .timeline-bar span { opacity: 0; padding: 0; } }
.timeline-legend { display: flex; flex-wrap: wrap; gap: 2px 18px; margin: 8px 0 0; padding: 0; list-style: none; }
.timeline-legend li { color: var(--muted); font-size: 12px; }
.timeline-legend i { display: inline-block; width: 10px; height: 10px; margin-right: 6px; border-radius: 2px; }
`;
