// Reads one page of the table of a user's kind. A page makes a bounded number of requests, however large the kind is.
import { failurePages } from '../../client/failures.ts';
import type { Client } from '../../client/index.ts';
import { collectionOf, DEFAULT_NAMESPACE, qualifiedKindName } from '../../client/target.ts';
import { resolveActor } from '../../messaging/actor-address.ts';
import type { ObjectName } from '../../messaging/failure-list.ts';
import type { Column } from '../../schemas/columns/column.ts';
import { idOf } from '../../schemas/custom/actor-name.ts';
import { columnsFor } from '../../schemas/custom/printer-columns.ts';
import { deadLetterKind } from '../../schemas/dead-letter.ts';
import { conditionOf } from '../../schemas/diagnosis/cause.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { shortText, stateOfHandlers } from '../model/calls.ts';
import { withOwnDiagnosis } from '../model/diagnosis.ts';
import { FIELD_SELECTOR, type TablePage, type TableQuery, type TableRow } from '../model/protocol.ts';
import { mapItemOf } from '../model/summary.ts';

/** A search for words reads up to `batch` actors with one request. A page with rows ends after `ms`. */
export const TABLE_LIMITS = { rows: 50, batch: 500, requests: 4, ms: 500 };
/** A kind of handlers without `columns` shows this many fields of its state. */
const MAX_STATE_COLUMNS = 6;
/** Starts a position among the dead letters, which follow the failed actors. */
const LETTERS = 'letters:';

interface TableSource {
  readonly client: Client;
  readonly kind: Kind;
  readonly kinds: KindTable;
}

interface Batch {
  readonly objects: readonly KubeObject[];
  readonly next?: string;
}

/** Errors: those of a list, such as `BAD_REQUEST` for a selector, and `GONE` for a position that is too old. */
export async function tablePage(source: TableSource, query: TableQuery): Promise<TablePage> {
  const { kind } = source;
  const { filter, cause, selector } = query;
  const fieldSelector = FIELD_SELECTOR.test(filter) ? filter : undefined;
  if (cause && (fieldSelector || selector))
    throw new TroupeError(
      'BAD_REQUEST',
      'the actors of a cause can be filtered by words, but not by a selector',
    );
  const words = fieldSelector ? [] : filter.toLowerCase().split(/\s+/).filter(Boolean);
  const declared = declaredColumns(kind);
  const stateFields = (object: KubeObject): string[] =>
    declared.length > 1 ? [] : Object.keys(stateOfHandlers(object, kind) ?? {});
  const columnsWith = (names: readonly string[]): Column[] => [
    ...names.map((name) => stateColumn(kind, name)),
    ...declared,
  ];
  const rows = new Map<string, KubeObject>();
  const add = (object: KubeObject, wanted: readonly string[]): void => {
    // Actors can have different fields, so each is searched in its own.
    const searched = wanted.length > 0 ? columnsWith(stateFields(object)).slice(0, -1) : [];
    const { key, id, status, cells } = rowOf(source, object, searched, cause !== undefined);
    const text = [id, status, ...cells].join(' ').toLowerCase();
    if (wanted.every((word) => text.includes(word))) rows.set(key, object);
  };
  const untilMs = performance.now() + TABLE_LIMITS.ms;
  const exact = words.length > 0 && !cause && !selector ? await actorWithId(source, query) : undefined;
  if (exact && !query.after) add(exact, []);
  let next = query.after;
  let examined = 0;
  for (let request = 0; request < TABLE_LIMITS.requests; request += 1) {
    const missing = TABLE_LIMITS.rows - rows.size;
    // As many as fill the page, if the share of matches stays the same.
    const limit = Math.min(
      TABLE_LIMITS.batch,
      Math.ceil((missing * (examined + 1)) / Math.min(rows.size + 1, examined + 1)),
    );
    const position = { ...query, after: next };
    const batch = await (cause
      ? failedActors(source, position, missing)
      : listed(source, position, limit, fieldSelector));
    for (const object of batch.objects)
      if (!exact || object.metadata.uid !== exact.metadata.uid) add(object, words);
    examined += batch.objects.length;
    next = batch.next;
    if (!next || rows.size >= TABLE_LIMITS.rows || (rows.size > 0 && performance.now() > untilMs)) break;
  }
  const fields = [...new Set([...(kind.selectableFields ?? []), 'state'])].filter(
    (field) => field !== 'status.phase',
  );
  const objects = [...rows.values()];
  const columns = columnsWith([...new Set(objects.flatMap(stateFields))].slice(0, MAX_STATE_COLUMNS));
  return {
    columns: columns.map(({ header }) => header),
    rows: objects.map((object) => {
      const row = rowOf(source, object, object.metadata.uid ? columns : [], cause !== undefined);
      return { ...row, cells: row.cells.map(shortText) };
    }),
    fields,
    examined,
    next,
  };
}

async function listed(
  { client, kind }: TableSource,
  { namespace, selector, after }: TableQuery,
  limit: number,
  fieldSelector: string | undefined,
): Promise<Batch> {
  const options = { namespace, labelSelector: selector, fieldSelector, limit, continue: after };
  const { items, metadata } = await client.list(qualifiedKindName(kind), options);
  return { objects: items, next: metadata.continue || undefined };
}

async function failedActors(
  source: TableSource,
  { namespace, cause, after }: TableQuery,
  limit: number,
): Promise<Batch> {
  const { client, kind } = source;
  const prefix = after?.startsWith(LETTERS) ? LETTERS : '';
  const collection = collectionOf(prefix ? deadLetterKind : kind, namespace);
  const options = { cause, limit, continue: after?.slice(prefix.length) || undefined };
  try {
    for await (const { items, metadata } of failurePages(client, collection, options)) {
      const names = items.flatMap((work) => (work.kind === qualifiedKindName(kind) && work.actor) || []);
      // The receiver of a dead letter need not exist.
      const read = async (name: ObjectName) =>
        (await find(source, name)) ?? { apiVersion: kind.apiVersion, kind: kind.kind, metadata: name };
      const next = metadata.continue ? prefix + metadata.continue : prefix ? undefined : LETTERS;
      return { objects: await Promise.all(names.map(read)), next };
    }
  } catch (error) {
    // As in the list of failures, a user who may not list dead letters sees only the failed actors.
    if (!prefix || !hasCode(error, 'FORBIDDEN')) throw error;
  }
  return { objects: [] };
}

function actorWithId(source: TableSource, query: TableQuery): Promise<KubeObject | undefined> {
  const namespace = query.namespace || DEFAULT_NAMESPACE;
  return find(source, resolveActor(source.kind, query.filter, namespace));
}

async function find(
  { client, kind }: TableSource,
  { namespace, name }: ObjectName,
): Promise<KubeObject | undefined> {
  try {
    return (await client.raw.ask('get', { plural: kind.plural, namespace, name })).value as KubeObject;
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND', 'FORBIDDEN')) return undefined;
    throw error;
  }
}

/** The last one is the age. Every row has the ID and the phase anyway. */
function declaredColumns(kind: Kind): readonly Column[] {
  return columnsFor(kind.printerColumns?.filter(({ jsonPath }) => jsonPath !== '.status.phase')).slice(1);
}

function stateColumn(kind: Kind, header: string): Column {
  return {
    header,
    cell(object: KubeObject) {
      const value = stateOfHandlers(object, kind)?.[header] ?? '';
      return typeof value === 'string' ? value : JSON.stringify(value);
    },
  };
}

function rowOf(
  { client, kind, kinds }: TableSource,
  object: KubeObject,
  columns: readonly Column[],
  hasFailed: boolean,
): TableRow {
  const { key, namespace, health, status, reason } = withOwnDiagnosis(mapItemOf(object, kind, kinds), object);
  const cells = columns.map(({ cell }) => String(cell(object, client.clock.now()) ?? ''));
  const row = { key, namespace, id: idOf(object), health, status, reason, cells };
  if (health === 'bad') return row;
  if (hasFailed) return { ...row, health: 'bad', status: 'Failed work' };
  return conditionOf(object, 'Paused') ? { ...row, health: 'warn', status: 'Paused' } : row;
}
