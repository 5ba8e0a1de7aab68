// Describes the handler's routes as an OpenAPI 3.1 document, from the kinds' event schemas and statecharts.
import type * as t from 'io-ts';
import { isInternalMethod, isPresenceEvent } from '../../actors/machines/index.ts';
import { type DurableKind, statechartOf } from '../../actors/resources/index.ts';
import { MAX_RANGE_ENTRIES } from '../../messaging/actor-log.ts';
import { RESERVED_EVENT } from '../../messaging/user-event.ts';
import { embeddedJsonSchema, isStandardSchema } from '../../schemas/custom/standard-schema.ts';
import { type Description, describe } from '../../schemas/describe.ts';
import { ERRORS } from '../../schemas/errors.ts';
import { pluralOf } from './options.ts';
import { MAX_WAIT_MS } from './requests.ts';

type Schema = Record<string, unknown>;

const STRING = { type: 'string' };
const BOOLEAN = { type: 'boolean' };

const ref = (name: string): Schema => ({ $ref: `#/components/schemas/${name}` });
const content = (schema: Schema, type = 'application/json') => ({ content: { [type]: { schema } } });
const object = (properties: Record<string, Schema>, required = Object.keys(properties)): Schema => ({
  type: 'object',
  required,
  properties,
});
const parameter = (place: string, name: string, schema: Schema, description: string) => ({
  name,
  in: place,
  required: place === 'path',
  description,
  schema,
});

const REFUSED = {
  description: 'The actor refuses the event, or does not handle it',
  ...content(ref('Error')),
};

const POSITION = { type: 'integer', minimum: 0 };
const COUNT = { ...POSITION, maximum: MAX_RANGE_ENTRIES };
const LOG_START = [
  parameter('query', 'after', POSITION, 'Only entries after this position'),
  parameter('query', 'last', COUNT, 'At most this many entries, up to the newest'),
  parameter('query', 'uid', STRING, 'The UID of the last range. Fails with 410 if that log has ended'),
];
const LOG_END = [
  parameter('query', 'before', POSITION, 'Only entries before this position'),
  parameter('query', 'limit', COUNT, 'At most this many entries, from the oldest'),
];
const LOG_RANGE = object(
  {
    uid: STRING,
    first: POSITION,
    last: POSITION,
    from: POSITION,
    through: POSITION,
    entries: { type: 'array', items: object({ position: POSITION, value: {} }) },
    droppedAfter: {
      ...POSITION,
      description: 'The log has dropped the entries after this position since `uid`',
    },
    next: { type: 'object', description: 'The parameters that read the selected entries that did not fit' },
  },
  ['uid', 'first', 'last', 'from', 'through', 'entries'],
);

export function openApiOf(kinds: readonly DurableKind[], basePath: string): object {
  const refused = { ...BOOLEAN, description: 'The actor has refused the event, and `message` is its reason' };
  const fields = { code: { enum: Object.keys(ERRORS) }, message: STRING, applied: BOOLEAN, refused };
  const problem = object(fields, ['code', 'message']);
  return {
    openapi: '3.1.0',
    info: { title: 'Actors', version: '1' },
    servers: [{ url: basePath || '/' }],
    paths: Object.assign({}, ...kinds.map(pathsOf)),
    components: { schemas: Object.assign({ Error: problem }, ...kinds.map(schemasOf)) },
  };
}

function pathsOf(definition: DurableKind): object {
  const { kind } = definition.kind;
  const path = `/${pluralOf(definition)}/{id}`;
  const snapshot = ref(`${kind}Snapshot`);
  const states = statechartOf(definition.machine).states.map(({ id }) => id);
  const operation = (verb: string, summary: string, result: object, parameters: object[], more = {}) => ({
    operationId: `${verb}${kind}`,
    tags: [kind],
    summary,
    parameters: [parameter('path', 'id', STRING, 'The ID of the actor'), ...parameters],
    ...((verb === 'send' || verb === 'ask') && {
      requestBody: { required: true, ...content(ref(`${kind}Event`)) },
    }),
    responses: {
      200: { description: 'OK', ...result },
      ...more,
      ...((verb === 'send' || verb === 'ask') && { 409: REFUSED }),
      default: { description: 'An error', ...content(ref('Error')) },
    },
  });
  const key = parameter('header', 'Idempotency-Key', STRING, 'A repeated request gets the first outcome');
  const resume = parameter('header', 'Last-Event-ID', STRING, 'The ID of the last event that the reader has');
  const wait = [
    parameter(
      'query',
      'until',
      { type: 'array', items: states.length ? { enum: states } : STRING },
      'States to wait for',
    ),
    parameter(
      'query',
      'withinMs',
      { type: 'integer', minimum: 1, maximum: MAX_WAIT_MS },
      'How long to wait. Default: 59 s from the arrival',
    ),
    parameter('header', 'Prefer', STRING, 'With `respond-async`, the response does not wait for the state'),
  ];
  const accepted = { 202: { description: 'The event is applied', ...content(object({ applied: BOOLEAN })) } };
  const answer = content(object({ reply: {}, snapshot }, []));
  const asMember = definition.presence ? ', as a member of the actor' : '';
  const stream = content(STRING, 'text/event-stream');
  return {
    [path]: { get: operation('get', 'Reads the snapshot', content(snapshot), []) },
    [`${path}/watch`]: {
      get: operation('watch', `Follows the snapshot as server-sent events${asMember}`, stream, [resume]),
    },
    ...(definition.publicLog && {
      [`${path}/log`]: {
        get: operation('readLog', 'Reads the log', content(LOG_RANGE), [...LOG_START, ...LOG_END]),
      },
      [`${path}/log/watch`]: {
        get: operation('watchLog', 'Follows the log as server-sent events', stream, [...LOG_START, resume]),
      },
    }),
    [`${path}/send`]: {
      post: operation('send', 'Sends an event', content(object({ handled: BOOLEAN })), [key]),
    },
    [`${path}/ask`]: {
      post: operation('ask', 'Sends an event and returns its result', answer, [key, ...wait], accepted),
    },
  };
}

function schemasOf(definition: DurableKind): Record<string, Schema> {
  const { kind } = definition.kind;
  const roots = Object.keys(definition.machine.states);
  return {
    [`${kind}Event`]: reachableEventsOf(definition),
    [`${kind}Snapshot`]: object({
      revision: { type: 'integer' },
      exists: BOOLEAN,
      status: { enum: ['active', 'done', 'error', 'stopped'] },
      value: { anyOf: [...(roots.length > 0 ? [{ enum: roots }] : []), { type: 'object' }] },
      tags: { type: 'array', items: STRING },
      context: { type: 'object' },
    }),
  };
}

/** The internal methods come last in the schema, so the pointers into it stay valid. */
function reachableEventsOf(definition: DurableKind): Schema {
  const schema = eventSchemaOf(definition);
  if (!definition.handlers) return schema;
  const { oneOf: all = [] } = schema as { oneOf?: { title: string }[] };
  const oneOf = all.filter(({ title }) => !isInternalMethod(definition, title));
  return oneOf.length > 0 ? { ...schema, oneOf } : { not: {} };
}

export function eventSchemaOf(definition: DurableKind): Schema {
  const { eventCodec, machine, replies = {}, kind } = definition;
  if (eventCodec && !isStandardSchema(eventCodec)) return schemaOf(describe(eventCodec as t.Mixed));
  const given =
    isStandardSchema(eventCodec) && embeddedJsonSchema(eventCodec, `#/components/schemas/${kind.kind}Event`);
  if (given) return given;
  const types = [...new Set<string>([...machine.events, ...Object.keys(replies)])].filter(
    (type) => type !== '' && !RESERVED_EVENT.test(type) && !isPresenceEvent(definition, type),
  );
  const isOpen = types.length === 0 || types.some((type) => type.endsWith('*'));
  return object({ type: isOpen ? STRING : { enum: types } });
}

function schemaOf({
  type,
  name,
  description,
  fields,
  items,
  required,
  anyOf,
  enum: values,
}: Description): Schema {
  if (anyOf) return { description, anyOf: anyOf.map(schemaOf) };
  if (fields) {
    const properties = Object.entries(fields).map(([field, one]) => [field, schemaOf(one)]);
    return { description, ...object(Object.fromEntries(properties), [...(required ?? [])]) };
  }
  if (type === 'array') return { type, description, items: items ? schemaOf(items) : {} };
  if (type === 'map')
    return { type: 'object', description, additionalProperties: items ? schemaOf(items) : {} };
  if (!['string', 'number', 'integer', 'boolean', 'null'].includes(type)) return { description };
  return { type: name === 'Int' ? 'integer' : type, description, enum: values };
}
