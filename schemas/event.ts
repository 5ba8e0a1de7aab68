// The kind Event of v1: something that happened to an object, as `describe` shows it. Not to be confused with
// the events of machines.

import type * as t from 'io-ts';
import { EVENT } from './columns/events.ts';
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

export const eventKind: Kind = {
  kind: 'Event',
  apiVersion: 'v1',
  plural: 'events',
  singular: 'event',
  shortNames: ['ev'],
  namespaced: true,
  categories: [],
  columns: EVENT,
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
};
