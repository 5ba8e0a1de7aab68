// `troupe image import`: sends the images of an archive to nodes over NATS, so that their pods need no registry.
// The cluster keeps them for the nodes that lack them later. `list` shows such images, and `remove` removes them.
import { droppedText, importArchive } from '../../client/images/import.ts';
import { tagProblem } from '../../client/images/names.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { CopyProgress } from '../copy/progress.ts';
import { UsageError } from '../errors.ts';
import { listImages } from '../images/list.ts';
import { parseImageNames, removeFromNodes } from '../images/remove.ts';
import { parseNodeName } from '../nodes.ts';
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

  # Show the images that the cluster keeps, and the workloads that name them
  troupe image list

  # Remove imported images from all nodes
  troupe image remove app:v1 app:v2`;

export const command: CommandDefinition<ImageFlags> = {
  takesDirectory: true,
  declare: (on) =>
    on
      .argument('<action>', 'import, list or remove')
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
    if (action === 'list') {
      if (operands.length > 0 || [tag, flags.node, flags.selector].some((flag) => flag !== undefined))
        throw new UsageError('list takes no names, and none of --node, --selector and --tag', 'image');
      return listImages(session);
    }
    if (action === 'remove') {
      if (tag !== undefined) throw new UsageError('--tag applies only to import', 'image');
      return removeFromNodes(session, { names: parseImageNames(operands), ...chosenNodes(flags) });
    }
    if (action !== 'import')
      throw new UsageError(`unknown action "${action}": use import, list or remove`, 'image', {
        verb: action,
      });
    const [file] = operands;
    if (file === undefined) throw new UsageError('import needs a file, or - for standard input', 'image');
    if (operands.length > 1) throw new UsageError('import takes one file', 'image');
    const problem = tagProblem(tag);
    if (problem) throw new UsageError(`invalid --tag: ${problem}`, 'image');
    return importFile(session, file, flags);
  },
};

function chosenNodes({ node = [], selector }: ImageFlags): { selector?: string; nodes?: string[] } {
  // An unset shell variable must not select every node.
  if (selector === '') throw new UsageError('--selector is empty', 'image');
  if (node.length === 0) return { selector };
  if (selector !== undefined) throw new UsageError('cannot specify both a node name and a --selector option');
  return { nodes: [...new Set(node.map(parseNodeName))] };
}

/** Resolves to the exit code. */
async function importFile(session: Session, file: string, flags: ImageFlags): Promise<number> {
  const chosen = chosenNodes(flags);
  const { signal, stdin } = session.io;
  if (file === '-' && stdin.isTty) throw new UsageError('standard input is a terminal', 'image');
  const progress = new CopyProgress(session);
  const warn = (message: string) => {
    progress.end();
    session.warn(`Warning: ${message}`);
  };
  let exitCode = 0;
  try {
    await importArchive(file === '-' ? stdin.read(signal) : file, {
      client: await session.client(),
      signal,
      source: file === '-' ? 'standard input' : file,
      tag: flags.tag,
      ...chosen,
      isKept: !chosen.nodes,
      onBytes: (count) => progress.add(count),
      warn,
      onDropped: (names) => warn(droppedText(names)),
      onNode(node, outcome) {
        progress.end();
        if (outcome instanceof Error) {
          exitCode = 1;
          session.warn(`error: node/${node}: ${outcome.message}`);
        } else for (const image of outcome) session.print(`node/${node} imported ${image}`);
      },
    });
  } catch (error) {
    throw signal.aborted ? session.interrupted() : error;
  } finally {
    progress.end();
  }
  return exitCode;
}
