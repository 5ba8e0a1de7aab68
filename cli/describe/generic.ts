// Describes kinds without a dedicated layout: metadata first, then every field, as kubectl does for unknown kinds.
import type { Event } from '../../schemas/event.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { describeEvents } from './events.ts';
import type { DescribeWriter } from './writer.ts';

export function describeObject(
  page: DescribeWriter,
  object: KubeObject,
  events: readonly Event[] | undefined,
): void {
  const { apiVersion, kind, metadata, ...fields } = object;
  const { name, namespace = '', labels, annotations, managedFields: _managed, ...rest } = metadata;
  page.field(0, 'Name', name);
  page.field(0, 'Namespace', namespace);
  page.map('Labels', labels);
  page.annotations(annotations);
  page.field(0, 'API Version', apiVersion);
  page.field(0, 'Kind', kind);
  page.line(0, 'Metadata:');
  describeFields(page, 1, rest as Record<string, unknown>);
  describeFields(page, 0, fields);
  describeEvents(page, events);
}

function describeFields(
  page: DescribeWriter,
  level: number,
  fields: Readonly<Record<string, unknown>>,
): void {
  const sorted = Object.entries(fields).sort(([left], [right]) => (left < right ? -1 : 1));
  for (const [key, value] of sorted) {
    if (value === null || value === undefined) continue;
    const label = fieldLabel(key);
    if (typeof value !== 'object') page.line(level, `${label}:  ${value}`);
    else if (!Array.isArray(value)) {
      page.line(level, `${label}:`);
      describeFields(page, level + 1, value as Record<string, unknown>);
    } else {
      page.line(level, `${label}:`);
      for (const item of value) {
        if (typeof item !== 'object' || item === null) page.line(level + 1, String(item));
        else describeFields(page, level + 1, item as Record<string, unknown>);
      }
    }
  }
}

/** Converts a field name such as `podCIDR` to the label `Pod CIDR`. */
function fieldLabel(key: string): string {
  const words = key.replace(/([a-z\d])([A-Z])/g, '$1 $2').replace(/([A-Z]+)([A-Z][a-z])/g, '$1 $2');
  return words.charAt(0).toUpperCase() + words.slice(1);
}
