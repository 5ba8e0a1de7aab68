// The private nats-server of builds before 0.1.0 used a password, so its streams are in the global account.
import { existsSync, renameSync } from 'node:fs';
import { join } from 'node:path';

/** Gives the streams to the cluster's account. Call it when the server with the password has stopped. */
export function moveGlobalAccount(store: string, account: string): void {
  const at = (name: string) => join(store, 'jetstream', name);
  if (existsSync(at('$G')) && !existsSync(at(account))) renameSync(at('$G'), at(account));
}
