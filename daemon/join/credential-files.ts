// Saves the credentials issued to a joined computer: its own and, for a host, a second one for the NATS system account.
// Both belong to the computer's one key.
import { dirname, join } from 'node:path';
import type { JoinReply } from '../../actors/cluster/joining/join-handler.ts';
import { credsText, readCreds } from '../../messaging/nats/trust.ts';
import { serverPaths, writePrivate } from '../nats-server/index.ts';

/** Returns the path of the system account credential, which may not exist yet. */
export const systemCredsBeside = (creds: string): string => serverPaths(dirname(creds)).creds('system');

/** Writes each file atomically. Errors: `SETUP`, with nothing written, if the credential is not for this key. */
export function saveIssuedCredentials(creds: string, { jwt, system }: JoinReply, seed: string): void {
  const memberCreds = validatedCreds(jwt, seed);
  // Written last, because its expiry determines when both are renewed.
  if (system !== undefined) writePrivate(systemCredsBeside(creds), validatedCreds(system, seed));
  writePrivate(creds, memberCreds);
}

/** Saves the servers' CA as a file beside a node's credential, because a leaf node's configuration needs both. */
export function saveNodeCa(creds: string, ca: string | undefined): void {
  if (ca) writePrivate(join(dirname(creds), 'node-ca.crt'), ca);
}

function validatedCreds(jwt: string, seed: string): string {
  const text = credsText(jwt, seed);
  readCreds(text, 'the answer');
  return text;
}
