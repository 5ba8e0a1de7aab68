// `troupe image remove`: removes imported images from nodes.

import { type LaterNodes, stopKeeping } from '../../client/images/keep.ts';
import { fullImageName } from '../../client/images/names.ts';
import { openApiStream } from '../../client/streams.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';

const NODES_AT_ONCE = 16;

export function parseImageNames(names: readonly string[]): string[] {
  if (names.length === 0) throw new UsageError('remove needs the name of an image', 'image');
  try {
    return [...new Set(names.map((name) => fullImageName(name)))];
  } catch (error) {
    throw new UsageError((error as Error).message, 'image');
  }
}

/** A node that fails does not stop the others. Resolves to the exit code. */
export async function removeFromNodes(
  session: Session,
  images: readonly string[],
  nodes: readonly Node[],
  later: LaterNodes | undefined,
): Promise<number> {
  const missing = new Set(images);
  let hasFailed = false;
  let isInUse = false;
  await inParallel(nodes, NODES_AT_ONCE, async ({ metadata: { name } }) => {
    try {
      for (const image of await removeFromNode(session, name, images)) {
        missing.delete(image);
        session.print(`node/${name} removed ${image}`);
      }
    } catch (error) {
      if (session.io.signal.aborted) throw session.interrupted();
      hasFailed = true;
      isInUse ||= hasCode(error, 'CONFLICT');
      session.warn(`error: node/${name}: ${(error as Error).message}`);
    }
  });
  const caller = { client: await session.client(), warn: (text: string) => session.warn(`Warning: ${text}`) };
  if (later && !isInUse)
    for (const image of await stopKeeping(caller, images, later.selector)) missing.delete(image);
  if (hasFailed) return 1;
  for (const image of missing) session.warn(`error: no selected node has an imported image "${image}"`);
  return missing.size === 0 ? 0 : 1;
}

async function removeFromNode(session: Session, name: string, remove: readonly string[]): Promise<string[]> {
  const { requester } = (await session.client()).raw;
  const id = { plural: 'nodes', namespace: '', name };
  const stream = await openApiStream(requester, 'import', id, { images: [], remove }, session.io.signal);
  try {
    return ((await stream.done) as { removed: string[] }).removed;
  } finally {
    stream.cancel();
  }
}
