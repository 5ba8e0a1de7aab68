// Describes ConfigMaps, with their values, and Secrets, with only the size of each value.
import { bytesOfBase64 } from '../../schemas/base64.ts';
import type { ConfigMap } from '../../schemas/config-map.ts';
import type { Event } from '../../schemas/event.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Secret } from '../../schemas/secret.ts';
import { describeEvents } from './events.ts';
import type { DescribeWriter } from './writer.ts';

export function describeConfigMap(
  page: DescribeWriter,
  map: ConfigMap,
  events: readonly Event[] | undefined,
): void {
  describeMetadata(page, map);
  page.block('\nData\n====');
  for (const [key, value] of sortedEntries(map.data)) page.block(`${key}:\n----\n${value}\n`);
  page.block('\nBinaryData\n====');
  for (const [key, value] of sortedEntries(map.binaryData))
    page.line(0, `${key}: ${bytesOfBase64(value)} bytes`);
  page.line(0, '');
  describeEvents(page, events);
}

export function describeSecret(page: DescribeWriter, secret: Secret): void {
  describeMetadata(page, secret);
  page.line(0, '');
  page.line(0, `Type:\t${secret.type ?? ''}`);
  page.block('\nData\n====');
  for (const [key, value] of sortedEntries(secret.data))
    page.line(0, `${key}:\t${bytesOfBase64(value)} bytes`);
}

function describeMetadata(page: DescribeWriter, { metadata }: KubeObject): void {
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace ?? '');
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
}

function sortedEntries(values: Readonly<Record<string, string>> = {}): [string, string][] {
  return Object.entries(values).sort(([left], [right]) => (left < right ? -1 : 1));
}
