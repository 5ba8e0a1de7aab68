// The JSON endpoints below /api, by name.
import { idOfKey } from '../../messaging/identity.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { type ActorLog, MAX_KEYS, type TableQuery } from '../model/protocol.ts';
import { objectDetailsOf } from './details.ts';
import type { Source } from './source.ts';

type Query = (source: Source, params: URLSearchParams) => Promise<unknown>;

/** Keys become NATS subjects, so they must not contain wildcards or spaces. */
const KEY = /^[\w-]{1,320}\.[\w=-]{1,200}\.[\w=-]{1,800}$/;

function refuse(message: string): never {
  throw new TroupeError('BAD_REQUEST', message);
}

function notRecorded(): never {
  throw new TroupeError('UNSUPPORTED', 'a replay does not have this');
}

function keysIn(params: URLSearchParams): string[] {
  const keys = params.getAll('key');
  if (keys.length > MAX_KEYS) refuse(`at most ${MAX_KEYS} keys are allowed`);
  for (const key of keys)
    if (!KEY.test(key) || !idOfKey(key).name) refuse('an object key must have the form pods.default.web');
  return keys;
}

export const keyIn = (params: URLSearchParams): string => keysIn(params)[0] ?? refuse('key is required');

export const namespaceIn = (params: URLSearchParams): string => params.get('namespace') ?? '';

function timeIn(params: URLSearchParams): number | undefined {
  if (!params.has('at')) return undefined;
  const atMs = Number(params.get('at') || Number.NaN);
  return Math.abs(atMs) < 8e15 ? atMs : refuse('at must be a time in milliseconds');
}

function tableQueryIn(params: URLSearchParams): TableQuery {
  return {
    kind: params.get('kind') || refuse('kind is required'),
    namespace: namespaceIn(params),
    filter: params.get('filter')?.trim() ?? '',
    selector: params.get('selector')?.trim() || undefined,
    cause: params.get('cause') || undefined,
    after: params.get('after') || undefined,
  };
}

/** Skips the actors that no longer exist or that the user may not get. */
async function readEachKey<T>(params: URLSearchParams, read: (key: string) => Promise<T>): Promise<T[]> {
  const keys = keysIn(params);
  const skip = (error: unknown): never[] => {
    if (hasCode(error, 'NOT_FOUND') || (keys.length > 1 && hasCode(error, 'FORBIDDEN', 'UNSUPPORTED')))
      return [];
    throw error;
  };
  return (await Promise.all(keys.map((key) => read(key).then((value) => [value], skip)))).flat() as T[];
}

export const QUERIES: ReadonlyMap<string, Query> = new Map<string, Query>([
  ['session', (source) => source.session()],
  [
    'snapshot',
    (source, params) => source.snapshot(namespaceIn(params), timeIn(params) ?? refuse('at is required')),
  ],
  ['oldest', (source, params) => source.oldestMs(namespaceIn(params))],
  ['object', async (source, params) => objectDetailsOf(await source.object(keyIn(params), timeIn(params)))],
  ['actor', (source, params) => source.inspect(keyIn(params))],
  [
    'messages',
    (source, params) =>
      readEachKey(params, async (key): Promise<ActorLog> => {
        const { messages = [], recordedSinceMs } = (await source.inspect(key)).owner ?? {};
        return { key, messages, recordedSinceMs };
      }),
  ],
  ['history', (source, params) => readEachKey(params, (key) => source.history(key))],
  ['former', (source, params) => source.descendantsBeforeUpdate(keyIn(params))],
  ['events', (source, params) => source.events(keyIn(params))],
  [
    'logs',
    (source, params) =>
      source.logs(keyIn(params), params.get('container') || undefined, params.has('previous')),
  ],
  ['failures', async (source, params) => (await source.failures?.(namespaceIn(params))) ?? notRecorded()],
  [
    'log',
    async (source, params) =>
      (await source.log?.(keyIn(params), Number(params.get('before')) || undefined)) ?? notRecorded(),
  ],
  ['deadletter', async (source, params) => (await source.deadLetter?.(keyIn(params))) ?? notRecorded()],
  ['operations', async (source, params) => (await source.operations?.(namespaceIn(params))) ?? notRecorded()],
  ['record', async (source, params) => (await source.recordCalls?.(namespaceIn(params))) ?? notRecorded()],
  ['calls', async (source, params) => (await source.calls?.(keyIn(params))) ?? notRecorded()],
  ['table', async (source, params) => (await source.table?.(tableQueryIn(params))) ?? notRecorded()],
  [
    'allevents',
    async (source, params) =>
      (await source.allEvents?.(namespaceIn(params), params.has('warnings'))) ?? notRecorded(),
  ],
  [
    'deleted',
    async (source, params) =>
      (await source.deletedPods?.(keyIn(params), params.get('uid') ?? undefined)) ?? notRecorded(),
  ],
  ['traffic', async (source, params) => (await source.traffic?.(keyIn(params))) ?? notRecorded()],
  ['usage', async (source, params) => (await source.usage?.(keyIn(params))) ?? notRecorded()],
  ['why', (source, params) => source.why(keyIn(params))],
]);
