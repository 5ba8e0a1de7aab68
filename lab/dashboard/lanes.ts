// Arranges the result of a run as the lanes of a timeline.

import type { Lane, LaneGroup, Tone } from '../../dashboard/model/lanes.ts';
import type { PodState, RunResult, RunTimeline, StepResult, WriteOutcome } from '../engine/result.ts';

const POD_STATES: Readonly<Record<PodState, { label: string; tone: Tone }>> = {
  Pending: { label: 'Pending', tone: 'warn' },
  NotReady: { label: 'Not ready', tone: 'warn' },
  Ready: { label: 'Ready', tone: 'good' },
  NotServing: { label: 'Ready but not serving', tone: 'bad' },
  Terminating: { label: 'Terminating', tone: 'idle' },
  Succeeded: { label: 'Succeeded', tone: 'idle' },
  Failed: { label: 'Failed', tone: 'bad' },
};

const WRITE_OUTCOMES: Readonly<Record<WriteOutcome, { label: string; tone: Tone }>> = {
  acknowledged: { label: 'Acknowledged', tone: 'good' },
  unknown: { label: 'Outcome unknown', tone: 'idle' },
  lost: { label: 'Acknowledged, then lost', tone: 'bad' },
  duplicated: { label: 'Duplicated', tone: 'warn' },
  'never-sent': { label: 'Read, but never sent', tone: 'bad' },
};

const MAX_POD_LANES = 60;

const shortName = (path: string): string => path.replace(/^default\//, '');

export function runLanes({ steps, timeline, violation }: RunResult): LaneGroup[] {
  const services = timeline.services.map(
    ({ service, spans }): Lane => ({
      label: shortName(service),
      bars: spans.map((span) => ({
        ...span,
        label: span.available ? 'Available' : 'Unavailable',
        tone: span.available ? 'good' : 'bad',
      })),
    }),
  );
  // If there are too many pods, show those involved in the violation first, and then those that changed most.
  const weight = ({ pod, spans }: (typeof timeline.pods)[number]): number =>
    violation?.related.includes(`Pod ${pod}`) ? Number.MAX_SAFE_INTEGER : spans.length;
  const shown = new Set(timeline.pods.toSorted((a, b) => weight(b) - weight(a)).slice(0, MAX_POD_LANES));
  const pods = timeline.pods
    .filter((row) => shown.has(row))
    .map(
      ({ pod, node, spans }): Lane => ({
        label: shortName(pod),
        detail: node,
        bars: spans.map((span) => ({ ...span, ...POD_STATES[span.state] })),
      }),
    );
  const total = timeline.pods.length;
  return [
    { title: 'Faults and steps', lanes: steps.flatMap(stepLanes) },
    { title: 'Writes', lanes: (timeline.writes ?? []).map(writesLane) },
    { title: 'Services', lanes: services },
    { title: total > pods.length ? `Pods (${pods.length} of ${total})` : 'Pods', lanes: pods },
  ].filter(({ lanes }) => lanes.length > 0);
}

function writesLane({ name, spans }: NonNullable<RunTimeline['writes']>[number]): Lane {
  const total = (...outcomes: WriteOutcome[]): number =>
    spans.reduce((sum, { outcome, count }) => sum + (outcomes.includes(outcome) ? count : 0), 0);
  const acknowledged = total('acknowledged', 'lost', 'duplicated');
  return {
    label: name,
    detail: total('lost') > 0 ? `${total('lost')} of ${acknowledged} lost` : `${acknowledged} acknowledged`,
    bars: spans.map(({ startMs, endMs, outcome, count }) => ({
      startMs,
      endMs,
      ...WRITE_OUTCOMES[outcome],
      text: `${count} ${outcome}`,
    })),
  };
}

function stepLanes({ type, name, isFault, spans }: StepResult): Lane[] {
  return spans.map((span) => ({
    label: name ?? type,
    detail: span.target && shortName(span.target),
    bars: [{ ...span, label: isFault ? 'Fault' : 'Step', tone: isFault ? 'fault' : 'action' }],
  }));
}
