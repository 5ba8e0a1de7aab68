// `troupe image import`: sends an image archive to nodes over NATS, so that their pods need no registry.
// The cluster keeps it for the nodes that join later. `troupe image remove` removes such images.
import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { Client } from '../../client/index.ts';
import { openApiStream } from '../../client/streams.ts';
import { architectureMismatch } from '../../messaging/image-store.ts';
import { inParallel } from '../../messaging/parallel.ts';
import type { Node } from '../../schemas/node.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { CopyProgress } from '../copy/progress.ts';
import { UsageError } from '../errors.ts';
import { type ImageArchive, openImageArchive } from '../images/archive.ts';
import { keepArchive, type LaterNodes } from '../images/keep.ts';
import { fullImageName } from '../images/names.ts';
import { parseImageNames, removeFromNodes } from '../images/remove.ts';
import { selectNodes } from '../nodes.ts';
import type { Session } from '../session.ts';

interface ImageFlags {
  readonly node?: string[];
  readonly selector?: string;
  readonly tag?: string;
}

/** Each transfer has up to 1 MiB in flight. */
const NODES_AT_ONCE = 4;

const EXAMPLES = `
Examples:
  # Send an image to all nodes, including those that join later
  docker save app:v1 | troupe image import -

  # Send an archive whose image has no name to the nodes of one site
  troupe image import app.tar --tag app:v1 -l site=shop1

  # Remove imported images from all nodes
  troupe image remove app:v1 app:v2`;

export const command: CommandDefinition<ImageFlags> = {
  takesDirectory: true,
  declare: (on) =>
    on
      .argument('<action>', 'import or remove')
      .argument(
        '[file|image...]',
        'an OCI or Docker archive, plain or with gzip, or - for standard input; for remove, image names',
      )
      .option('--node <name>', 'only this node; may be repeated (default: all nodes)', collectRepeated)
      .option('-l, --selector <labels>', 'label selector for nodes')
      .option('-t, --tag <name:tag>', 'name for the only image of the archive (default: its own)')
      .addHelpText('after', EXAMPLES),
  async run(session, [action, ...operands], flags) {
    const { tag } = flags;
    if (action === 'remove') {
      if (tag !== undefined) throw new UsageError('--tag applies only to import', 'image');
      const names = parseImageNames(operands);
      return removeFromNodes(session, names, await chosenNodes(session, action, flags), laterNodes(flags));
    }
    if (action !== 'import')
      throw new UsageError(`unknown action "${action}": use import or remove`, 'image', { verb: action });
    const [file] = operands;
    if (file === undefined) throw new UsageError('import needs a file, or - for standard input', 'image');
    if (operands.length > 1) throw new UsageError('import takes one file', 'image');
    if (tag !== undefined) checkTag(tag);
    const nodes = await chosenNodes(session, action, flags);
    const client = await session.client();
    return withRegularFile(session, file, async (path) => {
      const archive = await openImageArchive({ path, source: file === '-' ? 'standard input' : file, tag });
      for (const image of [...archive.images.keys()].filter((name) => name.endsWith(':latest')))
        session.warn(
          `Warning: pods pull "${image}" anyway, unless their imagePullPolicy is IfNotPresent or Never`,
        );
      const importers = await importOnNodes(session, client, archive, nodes);
      const later = laterNodes(flags);
      if (later && importers.length > 0) await keepArchive(session, archive, later.selector, importers);
      return importers.length === nodes.length ? 0 : 1;
    });
  },
};

/** Undefined if the nodes are named, so that the command does not apply to those that join later. */
function laterNodes({ node = [], selector }: ImageFlags): LaterNodes | undefined {
  return node.length === 0 ? { selector } : undefined;
}

async function chosenNodes(session: Session, action: string, { node = [], selector }: ImageFlags) {
  if (selector === '') throw new UsageError('--selector is empty', 'image');
  const all = node.length === 0 && selector === undefined;
  const nodes = await selectNodes(await session.client(), `image ${action}`, [...new Set(node)], {
    selector,
    all,
  });
  if (nodes.length === 0)
    throw new UsageError(all ? 'the cluster has no nodes' : 'no node matches the selector');
  return nodes;
}

function checkTag(tag: string): void {
  try {
    if (fullImageName(tag).includes('@')) throw new Error('it cannot have a digest');
  } catch (error) {
    throw new UsageError(`invalid --tag: ${(error as Error).message}`, 'image');
  }
}

/** The archive is read once for each node, so that from a pipe is copied to a temporary file. */
async function withRegularFile<T>(
  { io }: Session,
  file: string,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const isPipe =
    file === '-' ||
    (await stat(file).then(
      (found) => found.isFIFO(),
      () => false,
    ));
  if (!isPipe) return use(file);
  if (file === '-' && io.stdin.isTty) throw new UsageError('standard input is a terminal', 'image');
  const directory = await mkdtemp(join(tmpdir(), 'troupe-image-'));
  try {
    const path = join(directory, 'archive');
    const input = file === '-' ? io.stdin.read(io.signal) : createReadStream(file);
    await pipeline(input, createWriteStream(path), { signal: io.signal });
    return await use(path);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** A node that fails does not stop the others. Resolves to the nodes that have imported it. */
async function importOnNodes(
  session: Session,
  client: Client,
  archive: ImageArchive,
  nodes: readonly Node[],
): Promise<Node[]> {
  const { signal } = session.io;
  const progress = new CopyProgress(session);
  const importers: Node[] = [];
  await inParallel(nodes, NODES_AT_ONCE, async (node) => {
    const failure = await sendArchive(client, node, archive, progress, signal).catch((error: Error) => error);
    progress.end();
    if (signal.aborted) throw session.interrupted();
    if (failure) return session.warn(`error: node/${node.metadata.name}: ${failure.message}`);
    importers.push(node);
    for (const image of archive.images.keys()) session.print(`node/${node.metadata.name} imported ${image}`);
  });
  return importers;
}

async function sendArchive(
  client: Client,
  node: Node,
  archive: ImageArchive,
  progress: CopyProgress,
  signal: AbortSignal,
): Promise<undefined> {
  const mismatch = architectureMismatch(archive.images, node);
  if (mismatch) throw new Error(mismatch);
  const id = { plural: 'nodes', namespace: '', name: node.metadata.name };
  const stream = await openApiStream(
    client.raw.requester,
    'import',
    id,
    { images: [...archive.images.keys()] },
    signal,
  );
  try {
    for await (const bytes of archive.read()) {
      if (stream.signal.aborted) break;
      await stream.write('archive', bytes);
      progress.add(bytes.length);
    }
    await stream.closeChannel('archive');
    await stream.done;
  } finally {
    stream.cancel();
  }
}
