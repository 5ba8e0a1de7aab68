// Table columns that are given as JSONPath expressions, as in `additionalPrinterColumns`.
import { ageOf } from '../columns/age.ts';
import { age, type Column, name } from '../columns/column.ts';
import { isPlainObject } from '../json.ts';
import { loadPackage } from './load-package.ts';

export interface PrinterColumn {
  readonly name: string;
  readonly type: string;
  readonly jsonPath: string;
  /** Above 0: shown with `-o wide` only. */
  readonly priority?: number;
}

let library: typeof import('jsonpath-rfc9535') | undefined;

/** The first value at a Kubernetes JSONPath. Throws for a path that is invalid, or whose cost is not linear. */
export function valueAt(object: unknown, path: string): unknown {
  // The columns of a kind from `defineKind` have such paths, so a bundled service does not need the library.
  if (/^(\.[A-Za-z_]\w*)+$/.test(path)) return path.slice(1).split('.').reduce(memberOf, object);
  const bare = path.replace(/"[^"]*"|'[^']*'/g, '');
  if (!path.startsWith('.') || /\.\.|\w\(|[$,]/.test(bare)) {
    throw new Error('must be a simple JSONPath that starts with a dot');
  }
  // Kubernetes allows dashes, slashes and escaped dots in a member name. RFC 9535 requires them to be quoted.
  const quoted = path.replace(/"[^"]*"|'[^']*'|\.([A-Za-z_](?:\\\.|[\w/-])*)/g, (whole, member?: string) =>
    (member === undefined || /^\w+$/.test(member) ? whole : `['${member}']`).replaceAll('\\.', '.'),
  );
  library ??= loadPackage('jsonpath-rfc9535');
  return library!.query(object as never, `$${quoted}`)[0];
}

function memberOf(value: unknown, member: string): unknown {
  return isPlainObject(value) && Object.hasOwn(value, member) ? value[member] : undefined;
}

export function columnsFor(printed: readonly PrinterColumn[] = []): readonly Column[] {
  const own = printed.map(
    ({ name: header, type, jsonPath, priority }): Column => ({
      header,
      ...(priority ? { wide: true } : {}),
      cell(object, nowMs) {
        const value = valueAt(object, jsonPath) ?? '';
        if (typeof value !== 'string') return JSON.stringify(value);
        return type === 'date' && value !== '' ? ageOf(value, nowMs) : value;
      },
    }),
  );
  return [name, ...(own.length > 0 ? own : [age])];
}
