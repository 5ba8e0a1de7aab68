// A record of 0.1.0 or 0.2.0 lists the IDs of its last requests in `requests`, where a later one has `outcomes`. The
// outcomes also need the revision and the time of the commit, so this step applies where the record's entry is known.
import type { Entry } from '../../messaging/ports.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import type { StoredRecord } from './stored-record.ts';

const WINDOW_MS = 120_000;
const PERIOD_MS = 10_000;

export function withRequestOutcomes(
  record: StoredRecord,
  { revision, createdAt }: Pick<Entry, 'revision' | 'createdAt'>,
): StoredRecord {
  if (!('requests' in record.actor)) return record;
  const { requests, ...actor } = record.actor;
  if (!Array.isArray(requests)) return { object: record.object, actor };
  const until = Math.ceil((createdAt + WINDOW_MS) / PERIOD_MS) * PERIOD_MS;
  const digestOf = (id: string) => Buffer.from(sha256(id).slice(0, 18), 'hex').toString('base64url');
  const keys = { [until]: requests.map((id) => ` ${digestOf(id)}:${revision.toString(36)}`).join('') };
  // `current` shows that a request has led to this commit.
  const outcomes = requests.at(-1) === actor.applied ? { keys, current: {} } : { keys };
  return { object: record.object, actor: Object.assign(actor, { outcomes }) };
}
