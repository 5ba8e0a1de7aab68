// `troupe image import`: sends an image archive to nodes over NATS, so that their pods need no registry.
// The cluster keeps it for the nodes that join later. `troupe image remove` removes such images.
import { importArchive } from '../../client/images/import.ts';
import type { LaterNodes } from '../../client/images/keep.ts';
import { tagProblem } from '../../client/images/names.ts';
import type { Node } from '../../schemas/node.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { CopyProgress } from '../copy/progress.ts';
import { UsageError } from '../errors.ts';
import { parseImageNames, removeFromNodes } from '../images/remove.ts';
import { selectNodes } from '../nodes.ts';
import type { Session } from '../session.ts';

interface ImageFlags {
  readonly node?: string[];
  readonly selector?: string;
  readonly tag?: string;
}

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
    const problem = tagProblem(tag);
    if (problem) throw new UsageError(`invalid --tag: ${problem}`, 'image');
    return importFile(session, file, await chosenNodes(session, action, flags), flags);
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

/** Resolves to the exit code. */
async function importFile(
  session: Session,
  file: string,
  nodes: readonly Node[],
  flags: ImageFlags,
): Promise<number> {
  const { signal, stdin } = session.io;
  if (file === '-' && stdin.isTty) throw new UsageError('standard input is a terminal', 'image');
  const progress = new CopyProgress(session);
  let exitCode = 0;
  try {
    await importArchive(file === '-' ? stdin.read(signal) : file, {
      client: await session.client(),
      signal,
      source: file === '-' ? 'standard input' : file,
      tag: flags.tag,
      nodes,
      later: laterNodes(flags),
      onBytes: (count) => progress.add(count),
      warn(message) {
        progress.end();
        session.warn(`Warning: ${message}`);
      },
      onImported(node, images) {
        progress.end();
        for (const image of images) session.print(`node/${node} imported ${image}`);
      },
      onFailed(node, { message }) {
        progress.end();
        exitCode = 1;
        session.warn(`error: node/${node}: ${message}`);
      },
    });
  } catch (error) {
    throw signal.aborted ? session.interrupted() : error;
  } finally {
    progress.end();
  }
  return exitCode;
}
