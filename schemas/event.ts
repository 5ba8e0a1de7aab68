// The Event kind, in v1 and events.k8s.io/v1: a report about an object, as `describe` shows it. These are unrelated to
// the events of xstate machines.

import type * as t from 'io-ts';
import { EVENT_COLUMNS } from './columns/events.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { type KubeObject, objectMeta } from './object.ts';
import { objectReference } from './references.ts';
import { int32, text, time } from './scalars.ts';
import { struct } from './shape.ts';

export const event = struct(
  'Event',
  {
    apiVersion: text,
    kind: text,
    metadata: objectMeta,
    involvedObject: meta(objectReference, 'The object that the Event is about.'),
  },
  {
    action: text,
    count: meta(int32, 'Number of occurrences.'),
    eventTime: time,
    firstTimestamp: meta(time, 'When it was first seen.'),
    lastTimestamp: meta(time, 'When it was last seen.'),
    message: meta(text, 'Human-readable description.'),
    reason: meta(text, 'Machine-readable reason.'),
    related: objectReference,
    reportingComponent: text,
    reportingInstance: text,
    series: struct('EventSeries', {}, { count: int32, lastObservedTime: time }),
    source: struct('EventSource', {}, { component: text, host: text }),
    type: meta(text, 'Normal or Warning.'),
  },
);

export type Event = KubeObject & t.TypeOf<typeof event>;

/** Fields of v1 that have another name in events.k8s.io. */
const NEW_NAMES: ReadonlyMap<string, string> = new Map([
  ['involvedObject', 'regarding'],
  ['message', 'note'],
  ['reportingComponent', 'reportingController'],
  ['source', 'deprecatedSource'],
  ['firstTimestamp', 'deprecatedFirstTimestamp'],
  ['lastTimestamp', 'deprecatedLastTimestamp'],
  ['count', 'deprecatedCount'],
]);
const CORE_NAMES: ReadonlyMap<string, string> = new Map([...NEW_NAMES].map(([core, name]) => [name, core]));

function renamed<T extends object>(object: T, names: ReadonlyMap<string, string>): T {
  return Object.fromEntries(
    Object.entries(object).map(([name, value]) => [names.get(name) ?? name, value]),
  ) as T;
}

const renamedPath = (path: string, names: ReadonlyMap<string, string>) =>
  path.replace(/^\w+/, (name) => names.get(name) ?? name);
const toCore = (object: KubeObject) => ({
  involvedObject: {},
  ...renamed(object, CORE_NAMES),
  apiVersion: 'v1',
});

/** events.k8s.io requires `eventTime`, with microseconds, but a stored Event of v1 need not have it. */
function withEventTime(object: KubeObject): KubeObject {
  const { eventTime, firstTimestamp, metadata } = object as Event;
  if (eventTime || !metadata?.creationTimestamp) return object;
  const first = new Date(firstTimestamp || metadata.creationTimestamp).toJSON();
  return { ...object, eventTime: first?.replace('Z', '000Z') };
}

const core: Kind = {
  kind: 'Event',
  apiVersion: 'v1',
  plural: 'events',
  singular: 'event',
  shortNames: ['ev'],
  namespaced: true,
  categories: [],
  columns: EVENT_COLUMNS,
  status: 'none',
  selectableFields: [
    'involvedObject.kind',
    'involvedObject.namespace',
    'involvedObject.name',
    'involvedObject.uid',
    'involvedObject.apiVersion',
    'involvedObject.resourceVersion',
    'involvedObject.fieldPath',
    'reason',
    'reportingComponent',
    'source',
    'type',
  ],
  codec: meta(event, 'Something that happened to an object; kept for an hour.'),
  // An Event is named after its object, and the name of a Role can contain colons.
  nameErrors: (name) => (/[/%]|^\.\.?$/.test(name) ? ["may not be '.' or '..', or contain '/' or '%'"] : []),
  convert: toCore,
  storedField: (field) => (field === 'source' ? 'source.component|reportingComponent' : field),
  rules({ metadata, involvedObject, eventTime }: Event, findings) {
    const namespace = involvedObject?.namespace ?? '';
    if (!eventTime && (namespace || 'default') !== metadata.namespace)
      findings.invalid('involvedObject.namespace', namespace, 'does not match event.namespace');
  },
};

const grouped: Kind = {
  ...core,
  apiVersion: 'events.k8s.io/v1',
  resource: 'events',
  columns: EVENT_COLUMNS.map((column) => ({
    ...column,
    cell: (object, nowMs) => column.cell(toCore(object), nowMs),
  })),
  selectableFields: core
    .selectableFields!.filter((field) => field !== 'source')
    .map((field) => renamedPath(field, NEW_NAMES)),
  codec: meta(
    struct('Event', renamed(event.required, NEW_NAMES), renamed(event.optional, NEW_NAMES)),
    'An Event of v1 with other field names.',
  ),
  convert: (object) => ({ ...renamed(withEventTime(object), NEW_NAMES), apiVersion: 'events.k8s.io/v1' }),
  storedField: (field) => renamedPath(field, CORE_NAMES),
  rules(object: KubeObject, findings) {
    // A stored Event may come from v1, which requires none of these.
    if (object.metadata.creationTimestamp) return;
    for (const field of [
      'eventTime',
      'type',
      'reportingController',
      'reportingInstance',
      'action',
      'reason',
    ]) {
      if (!object[field]) findings.required(field);
    }
  },
};

export const eventKind: Kind = { ...core, versions: [core, grouped] };
