// The `inputs` of `defineHandlers`, as one schema of the kind's events. The kernel then checks every sender's input.
import {
  embeddedJsonSchema,
  type StandardSchema,
  validate,
} from '../../../schemas/custom/standard-schema.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { Schemas } from './types.ts';

type Event = { readonly type: string; readonly input?: unknown };

/** `names` are the functions that its JSON Schema shows. An event without a schema is accepted as it is. */
export function eventsSchemaOf(names: readonly string[], inputs: Schemas): StandardSchema<Event> {
  const schemas = new Map(Object.entries(inputs));
  return {
    '~standard': {
      version: 1,
      validate(value) {
        const event = value as Event;
        const schema = schemas.get(event?.type);
        if (!schema) return { value: event };
        const result = validate(schema, event.input);
        if (!result.issues) return { value: { ...event, input: result.value } };
        return {
          issues: result.issues.map(({ message, path = [] }) => ({ message, path: ['input', ...path] })),
        };
      },
      jsonSchema: {
        input() {
          const oneOf = names.map((name, at) => jsonSchemaOf(name, schemas.get(name), `#/oneOf/${at}`));
          return oneOf.length > 0 ? { oneOf } : { not: {} };
        },
      },
    },
  };
}

function jsonSchemaOf(name: string, schema: StandardSchema | undefined, pointer: string): object {
  const input = schema && embeddedJsonSchema(schema, `${pointer}/properties/input`);
  const isRequired = schema && orElse(true, () => validate(schema, undefined).issues !== undefined);
  return {
    title: name,
    type: 'object',
    required: isRequired ? ['type', 'input'] : ['type'],
    properties: { type: { const: name }, input: input ?? {} },
  };
}
