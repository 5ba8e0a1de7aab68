// What a machine that joined was signed, on its disk: its credential, and of a host beside it the one by which it is a
// user of the NATS servers' own account. Both are for its one key.
import { dirname } from 'node:path';
import type { Joined } from '../../actors/cluster/joining/desk.ts';
import { credsText, readCreds } from '../../messaging/nats/trust.ts';
import { serverPaths, writePrivate } from '../nats-server/index.ts';

/** Where the one for the servers' own account lies, or will. */
export const systemCredsBeside = (creds: string): string => serverPaths(dirname(creds)).creds('system');

/** Writes each whole or not at all. Errors: `SETUP`, with nothing written, when it is not for this key. */
export function keepSigned(creds: string, { jwt, system }: Joined, seed: string): void {
  const own = checked(jwt, seed);
  // The own one goes last: it tells when both are to be renewed.
  if (system !== undefined) writePrivate(systemCredsBeside(creds), checked(system, seed));
  writePrivate(creds, own);
}

function checked(jwt: string, seed: string): string {
  const text = credsText(jwt, seed);
  readCreds(text, 'the answer');
  return text;
}
