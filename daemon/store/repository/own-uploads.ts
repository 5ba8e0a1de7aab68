// Remembers the epochs of the backups that this state directory has uploaded. A restored copy has the same cluster UID,
// and can have the same node name. It differs in the epoch of its store, but a repair or a restore in place also begins
// an epoch, so a schedule can own several. The file is in no backup. If it is lost, earlier epochs are not rotated.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurably } from '../../../messaging/nats-server/durable-file.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { OwnUploads } from './catalogue.ts';

const OWN_UPLOADS = 'uploads.json';
const VERSION = 1;

export function readOwnUploads(directory: string): OwnUploads {
  const saved = orElse(undefined, () => JSON.parse(readFileSync(join(directory, OWN_UPLOADS), 'utf8')));
  return saved?.version === VERSION && Array.isArray(saved.epochs) ? saved : { epochs: [] };
}

export function saveOwnUploads(directory: string, own: OwnUploads): Promise<void> {
  return writeDurably(join(directory, OWN_UPLOADS), JSON.stringify({ version: VERSION, ...own }));
}
