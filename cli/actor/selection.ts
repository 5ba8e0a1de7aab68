// The flags with which a command of `troupe actor` applies to many actors, and the run of such a command.
import type { Command } from 'commander';
import { ActorSet } from '../../client/actor-set.ts';
import { type BulkVerb, DEFAULT_RATE, MAX_RATE } from '../../schemas/bulk-operation.ts';
import { UsageError } from '../errors.ts';
import { resolveKindName } from '../resources.ts';
import type { Session } from '../session.ts';
import { reported } from './progress.ts';

export interface SelectionFlags {
  readonly selector?: string;
  readonly fieldSelector?: string;
  readonly cause?: string;
  readonly all?: boolean;
  readonly allNamespaces?: boolean;
  readonly rate?: string;
  readonly dryRun?: boolean;
  readonly output?: string;
}

const SELECTORS = { selector: '--selector', fieldSelector: '--field-selector', cause: '--cause' } as const;
const WITH_SELECTOR = 'needs --selector, --field-selector, --cause or --all';

/** `argument` follows the actors in the usage. `--dry-run` and `--output` are added unless the command has them. */
export function declareTargets(command: Command, argument = ''): Command {
  const lacks = (flag: string) => !command.options.some(({ long }) => long === flag);
  command
    .argument('[args...]')
    .usage(`(KIND NAME | KIND/NAME | KIND SELECTOR) ${argument && `${argument} `}[options]`)
    .option('-l, --selector <labels>', 'select actors by their labels, such as tier=gold')
    .option('--field-selector <fields>', 'select actors by their fields, such as state=held')
    .option('--cause <id>', 'select the actors of a cause from "troupe actor failures"')
    .option('--all', 'select every actor of the kind')
    .option('-A, --all-namespaces', 'select in all namespaces')
    .option('--rate <number>', `maximum number of selected actors per second (default: ${DEFAULT_RATE})`);
  if (lacks('--dry-run'))
    command.option('--dry-run', 'print the number of selected actors, and change nothing');
  if (lacks('--output'))
    command.option('-o, --output <format>', 'print the counts of a selection: json or yaml');
  return command;
}

/** True if the flags select actors. Otherwise it refuses those that need a selector, except for `ofOneActor`. */
export function hasSelection(
  verb: string,
  flags: SelectionFlags,
  ofOneActor: readonly ('dryRun' | 'output')[] = [],
): boolean {
  if (flags.all || (flags.selector ?? flags.fieldSelector ?? flags.cause) !== undefined) return true;
  const others = {
    allNamespaces: '--all-namespaces',
    rate: '--rate',
    dryRun: '--dry-run',
    output: '--output',
  };
  for (const [name, flag] of Object.entries(others))
    if (flags[name as keyof typeof others] !== undefined && !ofOneActor.includes(name as never))
      throw new UsageError(`${flag} ${WITH_SELECTOR}`, `actor ${verb}`);
  return false;
}

/** `args` is the kind alone. Resolves to the exit code. */
export async function runOnSelection(
  session: Session,
  { verb, args, body }: { verb: BulkVerb; args: readonly string[]; body?: unknown },
  flags: SelectionFlags,
): Promise<number> {
  const { selector: labelSelector, fieldSelector, cause, all, allNamespaces, rate, dryRun } = flags;
  const refuse = (text: string) => new UsageError(text, `actor ${verb.replace(/^force/, '')}`);
  for (const [name, flag] of Object.entries(SELECTORS)) {
    const value = flags[name as keyof typeof SELECTORS];
    if (value !== undefined && all) throw refuse(`--all cannot be combined with ${flag}`);
    if (value !== undefined && /^[\s,]*$/.test(value))
      throw refuse(`${flag} is empty; --all selects every actor`);
  }
  if (args.length !== 1 || args[0]!.includes('/')) throw refuse('with a selector, give one kind and no name');
  if (rate !== undefined && !(/^[1-9]\d*$/.test(rate) && Number(rate) <= MAX_RATE))
    throw refuse(`--rate must be a whole number from 1 to ${MAX_RATE}`);
  const client = await session.client();
  const kind = resolveKindName(args[0]!, await client.kinds.refresh());
  if (!kind.isSelectableByState) throw refuse(`${kind.singular} is not a kind from defineKind`);
  const { namespace } = session;
  const selector = { labelSelector, fieldSelector, cause, all: all || undefined, namespace, allNamespaces };
  const actors = new ActorSet(client.raw.requester, kind, selector);
  const options = { dryRun, rate: rate === undefined ? undefined : Number(rate) };
  return reported(session, { verb, dryRun, output: flags.output }, (onProgress) =>
    actors.run(verb, { ...options, onProgress }, body),
  );
}
