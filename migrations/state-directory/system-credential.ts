// A host that joined with 0.1.0 has no credential for the system account. Only the cluster can issue one, so the host
// renews its own credential at once, and the reply has both.
import { existsSync } from 'node:fs';
import { systemCredsBeside } from '../../daemon/join/credential-files.ts';
import type { Login } from '../../messaging/nats/options.ts';
import type { Member } from '../../messaging/permissions.ts';

export function lacksSystemCredential({ role }: Member, creds: string): boolean {
  return role === 'host' && !existsSync(systemCredsBeside(creds));
}

/** A login that works once the renewal has written its file. */
export function awaitedSystemLogin(creds: string | undefined): Login | undefined {
  return creds === undefined ? undefined : { creds: systemCredsBeside(creds) };
}
