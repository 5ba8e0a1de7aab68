// Answers `troupe __complete WORD...`, which the scripts of `troupe completion` run. The last word is the one to
// complete. Each line of the answer has a candidate, a tab and a description. Without any, the shell offers files.
import type { Command } from 'commander';
import { BUILT_IN, exactPlural } from '../../schemas/kinds.ts';
import { type CommandLine, optionsOf, readCommandLine, verbsOf } from '../command-line.ts';
import { kindsFor, resolveKindName } from '../resources.ts';
import { type CliWorld, Session } from '../session.ts';
import { unusedSharedFlags } from '../shared-flags/help.ts';

type Candidate = readonly [word: string, description?: string];

/** The shell is blocked meanwhile, so a cluster that is down must not cost the usual timeout. */
const REQUEST_TIMEOUT = '2s';
const MAX_NAMES = 1_000;

export async function complete(program: Command, words: readonly string[], world: CliWorld): Promise<void> {
  const [before, typed] = [words.slice(0, -1), words.at(-1) ?? ''];
  if (before.includes('--')) return;
  const line = readCommandLine(program, before);
  const session = new Session(world, { ...line.values, requestTimeout: REQUEST_TIMEOUT });
  try {
    // An error message would garble the line that the user is typing.
    const candidates = await session
      .prepareClient()
      .then(() => candidatesFor(session, line, typed))
      .catch(() => []);
    for (const [word, description] of new Map(candidates.map(([one, text = '']) => [one, text])))
      if (word.startsWith(typed)) session.print(`${word}\t${description.split('\n')[0]}`);
  } finally {
    await session.close().finally(() => session.leaveStore());
  }
}

async function candidatesFor(session: Session, line: CommandLine, typed: string): Promise<Candidate[]> {
  const { command, operands, pending } = line;
  if (pending) return pending.long === '--namespace' ? namesOf(session, 'namespaces') : [];
  if (typed.startsWith('-')) {
    const unused = unusedSharedFlags(command);
    return optionsOf(command)
      .filter((option) => !unused.includes(option))
      .flatMap(({ long, description }) => (long ? [[long, description] as const] : []));
  }
  const verbs = verbsOf(command);
  if (!command.parent && operands.join() === 'help') return verbs;
  if (verbs.length > 0 && operands.length === 0) return verbs;
  if (command.name() === 'top') return operands.length === 1 ? namesOf(session, operands[0]!) : [];
  return objectsFor(session, command.usage(), operands.slice(verbs.length > 0 ? 1 : 0), typed);
}

/** The usage line of a command says whether it takes a `KIND` or `TYPE`, a `POD` or a `NODE`. */
async function objectsFor(
  session: Session,
  usage: string,
  operands: readonly string[],
  typed: string,
): Promise<Candidate[]> {
  if (usage.startsWith('(NODE')) return namesOf(session, 'nodes');
  if (!/\b(KIND|TYPE)\/NAME/.test(usage)) return [];
  const [first] = operands;
  if (typed.includes('/')) {
    const kind = typed.split('/')[0]!;
    return (await namesOf(session, kind)).map(([name]) => [`${kind}/${name}`]);
  }
  if (/\(POD|^TYPE\/NAME/.test(usage)) return first === undefined ? namesOf(session, 'pods') : [];
  if (first !== undefined) return namesOf(session, first);
  const kinds = await session
    .client()
    .then((client) => client.kinds.refresh())
    .catch(() => BUILT_IN);
  return kinds.preferred.map(({ resource, plural }) => [resource ?? plural]);
}

async function namesOf(session: Session, kindName: string): Promise<Candidate[]> {
  const plural = exactPlural(resolveKindName(kindName, await kindsFor(session, [kindName])));
  const client = await session.client();
  const { items } = await client.list(plural, { namespace: session.namespace, limit: MAX_NAMES });
  return items.map(({ metadata }) => [metadata.name]);
}
