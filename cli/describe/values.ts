// Describes ConfigMaps, with their values, and Secrets, with only the size of each value.
import { bytesOfBase64 } from '../../schemas/base64.ts';
import type { ConfigMap } from '../../schemas/config-map.ts';
import type { Event } from '../../schemas/event.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Secret } from '../../schemas/secret.ts';
import { describeEvents } from './events.ts';
import type { Page } from './page.ts';

export function describeConfigMap(page: Page, map: ConfigMap, events: readonly Event[] | undefined): void {
  head(page, map);
  page.line(0, '\nData\n====');
  for (const [key, value] of inOrder(map.data)) page.line(0, `${key}:\n----\n${value}\n`);
  page.line(0, '\nBinaryData\n====');
  for (const [key, value] of inOrder(map.binaryData)) page.line(0, `${key}: ${bytesOfBase64(value)} bytes`);
  page.line(0, '');
  describeEvents(page, events);
}

export function describeSecret(page: Page, secret: Secret): void {
  head(page, secret);
  page.line(0, `\nType:\t${secret.type ?? ''}`);
  page.line(0, '\nData\n====');
  for (const [key, value] of inOrder(secret.data)) page.line(0, `${key}:\t${bytesOfBase64(value)} bytes`);
}

function head(page: Page, { metadata }: KubeObject): void {
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace ?? '');
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
}

function inOrder(values: Readonly<Record<string, string>> = {}): [string, string][] {
  return Object.entries(values).sort(([left], [right]) => (left < right ? -1 : 1));
}
