// `troupe image remove`: removes imported images from nodes, and from those that the cluster keeps.

import { fullImageName } from '../../client/images/names.ts';
import { removeImages } from '../../client/images/requests.ts';
import type { ImagesRemoval } from '../../schemas/protocols/images.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';

export function parseImageNames(names: readonly string[]): string[] {
  if (names.length === 0) throw new UsageError('remove needs the name of an image', 'image');
  try {
    return [...new Set(names.map((name) => fullImageName(name)))];
  } catch (error) {
    throw new UsageError((error as Error).message, 'image');
  }
}

/** A node that refuses stops all others, and one that fails does not. Resolves to the exit code. */
export async function removeFromNodes(session: Session, removal: ImagesRemoval): Promise<number> {
  const { signal } = session.io;
  const missing = new Set(removal.names);
  const onDropped = (names: readonly string[]) => {
    for (const name of names) missing.delete(name);
  };
  let hasFailed = false;
  const onNode = (node: string, outcome: readonly string[] | Error) => {
    if (outcome instanceof Error) {
      hasFailed = true;
      return session.warn(`error: node/${node}: ${outcome.message}`);
    }
    onDropped(outcome);
    for (const image of outcome) session.print(`node/${node} removed ${image}`);
  };
  await removeImages({ client: await session.client(), signal, onNode, onDropped }, removal).catch(
    (error) => {
      throw signal.aborted ? session.interrupted() : error;
    },
  );
  if (hasFailed) return 1;
  for (const image of missing) session.warn(`error: no selected node has an imported image "${image}"`);
  return missing.size === 0 ? 0 : 1;
}
