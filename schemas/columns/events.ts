// Formats Events for tables and `describe`: their times, count, object and source.
import type { Event } from '../event.ts';
import type { KubeObject } from '../object.ts';
import { ageOf } from './age.ts';
import type { Column } from './column.ts';

export const EVENT_COLUMNS: readonly Column[] = [
  { header: 'Last Seen', cell: (event: Event, nowMs) => ageOf(lastSeen(event), nowMs) },
  { header: 'Type', cell: (event: Event) => event.type ?? '' },
  { header: 'Reason', cell: (event: Event) => event.reason ?? '' },
  { header: 'Object', cell: involved },
  { header: 'Subobject', wide: true, cell: (event: Event) => event.involvedObject.fieldPath ?? '' },
  { header: 'Source', wide: true, cell: eventSource },
  { header: 'Message', cell: (event: Event) => (event.message ?? '').trim() },
  { header: 'First Seen', wide: true, cell: (event: Event, nowMs) => ageOf(firstSeen(event), nowMs) },
  { header: 'Count', wide: true, cell: (event: Event) => String(countOf(event)) },
  { header: 'Name', wide: true, cell: (event: Event) => event.metadata.name },
];

const SEEN: Column = { header: 'Last Seen', cell: seenText };
const OBJECT: Column = {
  header: 'Object',
  cell: ({ involvedObject: { kind = '', name = '' } }: Event) => `${kind}/${name}`,
};

/** The columns of `kubectl events`, which differ from those of `kubectl get events`. */
export function eventColumns(wide: boolean): Column[] {
  const others = new Map([SEEN, OBJECT].map((column) => [column.header, column]));
  return EVENT_COLUMNS.filter((column) => wide || !column.wide)
    .map((column) => others.get(column.header) ?? column)
    .map((column) => ({ ...column, header: column.header.toUpperCase() }));
}

/** `5s`, or `5s (x4 over 2m)`. */
export function seenText(event: Event, nowMs: number): string {
  const [count, first] = [countOf(event), ageOf(firstSeen(event), nowMs)];
  return count > 1 ? `${ageOf(lastSeen(event), nowMs)} (x${count} over ${first})` : first;
}

function countOf({ series, count }: Event): number {
  return series?.count ?? count ?? 1;
}

export function lastSeen(event: Event): string | undefined {
  return event.series?.lastObservedTime ?? event.lastTimestamp ?? firstSeen(event);
}

/** Oldest first. Timestamps have whole seconds, so ties are ordered by resourceVersion. */
export function byLastSeen(left: KubeObject, right: KubeObject): number {
  const [one, other] = [lastSeen(left as Event) ?? '', lastSeen(right as Event) ?? ''];
  if (one !== other) return one < other ? -1 : 1;
  return Number(left.metadata.resourceVersion ?? 0) - Number(right.metadata.resourceVersion ?? 0);
}

export function firstSeen(event: Event): string | undefined {
  return event.firstTimestamp ?? event.eventTime ?? event.metadata.creationTimestamp;
}

function involved({ involvedObject: { kind = '', name: objectName = '' } }: Event): string {
  return objectName ? `${kind.toLowerCase()}/${objectName}` : kind.toLowerCase();
}

/** `component, host`. */
export function eventSource(event: Event): string {
  const component = event.source?.component || event.reportingComponent || '';
  const host = event.source?.host || event.reportingInstance || '';
  return host ? `${component}, ${host}` : component;
}
