// Builds an object with a distinct value in every field of its codec, so that specs detect swapped fields.
import type { Kind } from '../../schemas/kinds.ts';
import { type Description, describe } from '../../schemas/meta.ts';

/** Lists get two entries, and maps get one. */
export function everyField(kind: Kind): Record<string, any> {
  let count = 0;
  const value = ({ type, format, fields, items, enum: enumValues }: Description): unknown => {
    count += 1;
    if (type === 'object') {
      // Selector operators are the only strings that must have a valid value.
      const filled = ([name, field]: [string, Description]) => [
        name,
        name === 'operator' ? 'In' : value(field),
      ];
      return Object.fromEntries(Object.entries(fields ?? {}).map(filled));
    }
    if (type === 'array') return [value(items!), value(items!)];
    if (type === 'map') return { [`key-${count}`]: value(items!) };
    if (type === 'boolean') return true;
    if (type === 'integer' || type === 'int-or-string') return count;
    if (format === 'date-time') return new Date(count * 1_000).toISOString().replace('.000', '');
    if (format === 'quantity') return String(count);
    if (format === 'byte') return Buffer.from(`bytes-${count}`).toString('base64');
    return enumValues?.[0] ?? `text-${count}`;
  };
  const object = value(describe(kind.codec)) as Record<string, any>;
  return { ...object, apiVersion: kind.apiVersion, kind: kind.kind };
}
