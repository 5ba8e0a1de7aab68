// A member that was a node has issued itself a new credential. Its host revokes the one with which it had joined, which
// could otherwise be renewed after the member's removal, and for which a key rotation would wait.
import { existsSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { memberKey, memberOf } from '../../actors/cluster/joining/member.ts';
import { applyRevocation, type RevokerOptions } from '../../actors/cluster/joining/revoker.ts';
import { deletePlainRecord, readPlainRecord } from '../../actors/runtime/index.ts';
import { readCreds } from '../../messaging/nats/trust.ts';
import type { Trace } from '../../messaging/ports.ts';
import { exponential, retryUntilAborted } from '../../messaging/retry.ts';
import { credsFile } from '../join/saved-credential.ts';
import { readPlan, type StateDirectory } from '../state/state-directory.ts';

/** A revocation with the role `node` would let another machine take the name. */
const ROLE = 'former-node';

export function revokeFormerCredential(
  paths: StateDirectory,
  options: RevokerOptions & { readonly trace: Trace },
): { stop(): void } {
  const { bucket, clock, trace } = options;
  const creds = credsFile(paths, 'node');
  const stopping = new AbortController();
  const revoke = async () => {
    const key = memberKey('node', readPlan(paths)!.node);
    const stored = await readPlainRecord(bucket, key);
    const joined = stored && memberOf(stored.record);
    if (joined?.publicKey === readCreds(readFileSync(creds, 'utf8'), creds).publicKey) {
      await applyRevocation(options, { ...joined, role: ROLE });
      await deletePlainRecord(bucket, key, 'the record of the node is gone');
    }
    for (const path of [join(paths.directory, 'node-ca.crt'), creds]) await rm(path, { force: true });
  };
  const onRetry = (error: unknown) =>
    trace.log('warn', "cannot revoke the node's former credential yet", { message: String(error) });
  if (existsSync(creds))
    void retryUntilAborted({ clock, delayMs: exponential(1_000, 60_000), onRetry }, stopping.signal, revoke);
  return { stop: () => stopping.abort() };
}
