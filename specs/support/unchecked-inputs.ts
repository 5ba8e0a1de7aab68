// The `inputs` of a spec's kind that make methods reachable over HTTP, and accept any value.
import type { StandardSchema } from '../../schemas/custom/standard-schema.ts';

const ANY: StandardSchema<any> = { '~standard': { version: 1, validate: (value) => ({ value }) } };

export function unchecked<Name extends string>(...names: Name[]): Record<Name, StandardSchema<any>> {
  return Object.fromEntries(names.map((name) => [name, ANY])) as never;
}
