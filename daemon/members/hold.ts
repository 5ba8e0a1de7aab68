// The record of why a member does not serve: its replica is damaged, and cannot be rebuilt yet. The supervisor writes
// it, and commands read it.
import { existsSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writePrivate } from '../nats-server/index.ts';
import { checkpointPath } from '../store/checkpoint.ts';

export interface Hold {
  readonly description: string;
  readonly objects: readonly string[];
  /** Set if only the host and agent are stopped, because no member has an intact replica. */
  readonly isServerRunning?: true;
}

export const NO_GOOD_COPY =
  'Restore a backup with "troupe restore FILE", or keep what is left with "troupe member reset".';
export const IF_NO_GOOD_COPY =
  'Start the other members. If none has an intact replica, run "troupe up --detach --accept-data-loss" on each and ' +
  'then "troupe restore FILE", or keep what one has left with "troupe member reset".';

const holdPath = (nats: string): string => join(nats, 'damage.json');
const acceptancePath = (nats: string): string => join(nats, 'damage-accepted');

/** Undefined unless the supervisor is waiting for an intact replica, or was when it stopped. */
export function readHold(nats: string): Hold | undefined {
  try {
    return JSON.parse(readFileSync(holdPath(nats), 'utf8')) as Hold;
  } catch {
    return undefined;
  }
}

export function writeHold(nats: string, hold: Hold): void {
  const text = JSON.stringify(hold);
  if (text !== JSON.stringify(readHold(nats))) writePrivate(holdPath(nats), text);
}

export const releaseHold = (nats: string): Promise<void> => rm(holdPath(nats), { force: true });

/** What the member waits for, and what to do, as sentences. */
export function holdAdvice({ isServerRunning }: Hold): string {
  return isServerRunning
    ? `Its host and agent are stopped, because no member has an intact replica. ${NO_GOOD_COPY}`
    : `Its nats-server starts once the replica can be rebuilt. ${IF_NO_GOOD_COPY}`;
}

/** Lets a member serve with a damaged replica. Resolves to the damage that it was waiting with, if any. */
export async function acceptDataLoss(nats: string): Promise<Hold | undefined> {
  const hold = readHold(nats);
  if (!hold) return undefined;
  writePrivate(acceptancePath(nats), '');
  await rm(checkpointPath(nats), { force: true });
  await releaseHold(nats);
  return hold;
}

/** True from {@link acceptDataLoss} until {@link forgetDamage}. */
export const isLossAccepted = (nats: string): boolean => existsSync(acceptancePath(nats));

/** Call when the store is intact again. */
export async function forgetDamage(nats: string): Promise<void> {
  await releaseHold(nats);
  await rm(acceptancePath(nats), { force: true });
}
