// The credential that a join has saved. A start that only reads it does not load the code for joining.
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { readCreds } from '../../messaging/nats/trust.ts';
import { loadContext } from '../context.ts';
import type { StateDirectory } from '../state/state-directory.ts';

/** Returns true if a saved credential exists and has not expired. It cannot detect a revocation. */
export function hasJoined(paths: StateDirectory, role: JoinRole, now: number): boolean {
  const creds = credsFile(paths, role);
  if (!existsSync(creds)) return false;
  const { expiresAt = Number.POSITIVE_INFINITY } = readCreds(readFileSync(creds, 'utf8'), creds);
  return expiresAt > now;
}

/** The name that the saved credential is valid for, whatever the hostname is now, if the context uses it. */
export async function joinedName(
  paths: StateDirectory,
  role: JoinRole,
  contextFile: string,
): Promise<string | undefined> {
  const creds = credsFile(paths, role);
  const used = (await loadContext(contextFile).catch(() => undefined))?.creds;
  if (!used || resolve(used) !== resolve(creds) || !existsSync(creds)) return undefined;
  const { name } = readCreds(readFileSync(creds, 'utf8'), creds);
  return name.startsWith(`${role}-`) ? name.slice(role.length + 1) : undefined;
}

export const credsFile = ({ directory }: StateDirectory, role: JoinRole) => join(directory, `${role}.creds`);
export const keyFile = ({ directory }: StateDirectory, role: JoinRole) => join(directory, `${role}.nk`);
