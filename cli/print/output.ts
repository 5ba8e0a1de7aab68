// `-o`: prints objects as YAML, JSON or names instead of a table.

import type { Kind } from '../../schemas/kind.ts';
import { kindOf } from '../../schemas/kind-table.ts';
import { toYaml } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { UsageError } from '../errors.ts';
import { printableLine } from './printable.ts';

export const OUTPUTS = ['json', 'yaml', 'name', 'wide'] as const;
export type OutputFormat = (typeof OUTPUTS)[number];

/** Parses the output format. Errors: a UsageError that lists the allowed formats. */
export function parseOutputFormat<Format extends OutputFormat = OutputFormat>(
  text: string | undefined,
  allowed: readonly Format[] = OUTPUTS as readonly unknown[] as readonly Format[],
): Format | undefined {
  if (text === undefined || text === '') return undefined;
  const format = allowed.find((known) => known === text);
  if (format) return format;
  const formats = [...allowed].sort().join(',');
  const problem = `unable to match a printer suitable for the output format "${text}"`;
  throw new UsageError(`${problem}, allowed formats are: ${formats}`);
}

/** Returns a kind's singular name with its group, such as `pod` or `deployment.apps`. */
export function typeName({ apiVersion, singular }: Pick<Kind, 'apiVersion' | 'singular'>): string {
  return apiVersion.includes('/') ? `${singular}.${apiVersion.slice(0, apiVersion.indexOf('/'))}` : singular;
}

/** `pod/web`, `deployment.apps/web`. */
export function typedName({ apiVersion, kind, metadata }: KubeObject): string {
  const singular = kindOf({ apiVersion, kind })?.singular ?? kind.toLowerCase();
  return `${typeName({ apiVersion, singular })}/${metadata.name}`;
}

export type ObjectFormat = Exclude<OutputFormat, 'wide'>;

/** Formats the result for a changed object: a line that ends in `done`, or the format that `-o` selects. */
export function changeText(object: KubeObject, done: string, output: ObjectFormat | undefined): string {
  const name = printableLine(typedName(object));
  if (output === 'name') return `${name}\n`;
  if (output === undefined) return `${name} ${done}\n`;
  // Several objects may be printed, each as a separate YAML document.
  return `${output === 'yaml' ? '---\n' : ''}${documentText(object, output)}`;
}

/** Formats an object or a List as one JSON or YAML document. */
export function documentText(given: unknown, format: 'json' | 'yaml', showManagedFields = false): string {
  const value = showManagedFields ? given : withoutManagedFields(given as KubeObject);
  return format === 'json' ? `${JSON.stringify(value, null, 4)}\n` : toYaml(value);
}

function withoutManagedFields(object: KubeObject): unknown {
  if (object.kind === 'List' && Array.isArray(object.items))
    return { ...object, items: object.items.map(withoutManagedFields) };
  return object.metadata?.managedFields
    ? { ...object, metadata: { ...object.metadata, managedFields: undefined } }
    : object;
}

export function listOf(items: readonly KubeObject[]): unknown {
  return { apiVersion: 'v1', items, kind: 'List', metadata: { resourceVersion: '' } };
}
