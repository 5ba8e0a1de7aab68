// Waits until a deleted object is gone.
import type { Client } from '../client/index.ts';

export interface DeletedObject {
  readonly namespace?: string;
  readonly name: string;
  readonly uid?: string;
}

/** Resolves to false if `signal` is aborted first. A new object with the same name does not count as the old one. */
export async function waitForRemoval(
  client: Client,
  plural: string,
  { namespace, name, uid }: DeletedObject,
  signal: AbortSignal,
): Promise<boolean> {
  let exists = false;
  const criteria = { namespace, fieldSelector: `metadata.name=${name}`, signal };
  for await (const { type, object } of client.watch(plural, criteria)) {
    if (type === 'BOOKMARK' ? exists : object.metadata.name !== name) continue;
    if (type === 'BOOKMARK' || type === 'DELETED' || object.metadata.uid !== uid) return true;
    exists = true;
  }
  return false;
}
