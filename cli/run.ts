// Turns a command line into an exit code: parses it with commander, runs the command, and prints errors as kubectl
// does. Only main.ts touches the process.

import { Command, CommanderError, Help, Option } from 'commander';
import { TroupeError } from '../schemas/errors.ts';
import type { Action, CommandRow } from './command.ts';
import { optionsOf, readCommandLine, verbsOf } from './command-line.ts';
import { declareConnectionFlags } from './connection-flags.ts';
import { runForDocker } from './docker/routes.ts';
import { AlreadyReportedError, errorText, UsageError, unreachableText, withOneLine } from './errors.ts';
import { groupCommands, OTHER_GROUP } from './help-groups.ts';
import { withPrintableOutput } from './print/printable.ts';
import { type CliWorld, type GlobalOptions, Session } from './session.ts';
import { checkAdministrator } from './shared-flags/administrator.ts';
import { checkSharedFlags } from './shared-flags/check.ts';
import { unusedSharedFlags } from './shared-flags/help.ts';
import { repeatedFlagWarnings } from './shared-flags/repeats.ts';
import { isClientCommand } from './shared-flags/uses.ts';
import { suggestionText } from './suggestions.ts';
import { COMMANDS } from './table.ts';

const DIRECTORY_HELP = 'the directory of a running cluster, such as an embedded one';

/** Runs one command line, given without the program name. Resolves to the exit code and never throws. */
export async function run(
  argv: readonly string[],
  given: CliWorld,
  rows: readonly CommandRow[] = COMMANDS,
): Promise<number> {
  const world = { ...given, io: withPrintableOutput(given.io) };
  const outcome = { code: 0, errorCode: () => 1 };
  const { stdout, stderr } = world.io;
  // It is not a global option, so that commands can have a --version of their own.
  if (argv[0] === '--version') {
    stdout.write(`troupe ${world.version}\n`);
    return 0;
  }
  const program = new Command('troupe');
  try {
    await declareProgram(program, argv, world, rows, outcome);
    if (argv[0] === '__complete') {
      const { complete } = await import('./completion/candidates.ts');
      await complete(program, argv.slice(1), world);
    } else {
      const words = argv.length === 0 ? ['--help'] : expandOptionalValues(argv, program);
      await program.parseAsync(words, { from: 'user' });
    }
  } catch (error) {
    if (error instanceof AlreadyReportedError) return outcome.errorCode();
    if (error instanceof CommanderError && error.exitCode === 0) return 0;
    const shown = error instanceof CommanderError ? toUsageError(error, argv, rows) : error;
    const advised = shown instanceof UsageError ? await withAdvice(shown, program, argv, world) : shown;
    stderr.write(`${errorText(advised)}\n`);
    return outcome.errorCode();
  }
  return outcome.code;
}

/** Adds the kubectl command for what only kubectl has, or else what the user may have meant. */
async function withAdvice(
  error: UsageError,
  program: Command,
  argv: readonly string[],
  { io }: CliWorld,
): Promise<UsageError> {
  const { kubectlAdvice } = await import('./kubectl-advice.ts');
  const advice = kubectlAdvice(program, argv, io.env);
  return advice ? new UsageError(`${error.message}${advice}`) : withSuggestion(error, program, argv);
}

/** Adds the closest flags or commands to an error about an unknown one. */
function withSuggestion(error: UsageError, program: Command, argv: readonly string[]): UsageError {
  const { flag, verb } = error.unknown;
  const { command } = readCommandLine(program, argv);
  const flags = () => optionsOf(command).flatMap(({ long }) => long ?? []);
  // A command without --directory takes the directory as its context file.
  const takesContext = () => !unusedSharedFlags(command).some(({ long }) => long === '--context-file');
  const meant = flag === '--directory' && command !== program && takesContext() ? '--context-file' : flag;
  const text = meant
    ? suggestionText(meant, command === program ? [...flags(), '--version'] : flags())
    : suggestionText(
        verb ?? '',
        verbsOf(command).map(([word]) => word),
      );
  return text ? new UsageError(`${error.message}${text}${error.command ? '\n' : ''}`, error.command) : error;
}

/** As in kubectl, an optional flag value must follow `=`. In `--wait pod/web`, the pod is not the flag's value. */
function expandOptionalValues(argv: readonly string[], { commands }: Command): string[] {
  const named = argv.find((word) => commands.some((command) => command.name() === word));
  const options = commands.find((command) => command.name() === named)?.options ?? [];
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length;
  return argv.map((word, i) => {
    const option =
      i < end && options.find((one) => hasOptionalValue(one) && [one.short, one.long].includes(word));
    return option ? `${option.long}=true` : word;
  });
}

/** commander marks `<address[:port]>` as both optional and required. Such a flag needs a value. */
function hasOptionalValue({ optional, required }: Option): boolean {
  return optional && !required;
}

async function declareProgram(
  program: Command,
  argv: readonly string[],
  world: CliWorld,
  rows: readonly CommandRow[],
  outcome: { code: number; errorCode: () => number },
): Promise<void> {
  program
    .description(
      'Troupe is a container orchestrator built as an actor system on NATS. It takes Kubernetes manifests. ' +
        'It also tests applications against failures, and runs durable actors of your own.',
    )
    .configureHelp({
      showGlobalOptions: true,
      sortOptions: true,
      ...OPTION_ORDER,
      helpWidth: 110,
      subcommandTerm: (sub) => sub.name(),
      visibleGlobalOptions: usedGlobalOptions,
      formatHelp: helpWithCommandsFirst,
    })
    .addHelpText(
      'after',
      "\nUse 'troupe <command> --help' for more about a command, and 'troupe --version' for the version.",
    );
  addGlobals(program);
  const repeats = repeatedFlagWarnings(program);
  configureCommand(program, world);
  const grouped = groupCommands(rows).flatMap(([heading, members]) =>
    members.map((row) => ({ heading, row })),
  );
  for (const { heading, row } of grouped) {
    const command = program.command(row.name).description(row.summary).helpGroup(`${heading}:`);
    configureCommand(command, world);
    // Only the invoked command is loaded. The others are registered by name.
    if (!argv.includes(row.name)) continue;
    if (!row.defersSchemas) await import('../schemas/built-in-kinds.ts');
    const { command: definition } = await row.load();
    definition.declare(command);
    if (definition.takesDirectory) command.option('--directory <path>', DIRECTORY_HELP);
    program.hook('preSubcommand', (_program, chosen) => {
      if (chosen === command) outcome.errorCode = () => definition.errorExitCode?.(command.args) ?? 1;
    });
    const execute = async (args: string[], parsed = command): Promise<void> => {
      const globals = program.opts<GlobalOptions>();
      const options = { ...parsed.opts(), ...command.opts() };
      const line = { args, options, globals, env: world.io.env };
      const warnings = [
        ...(await checkSharedFlags(row.name, line)),
        ...(await checkAdministrator(row.name, line)),
      ];
      const session = new Session(world, globals, definition.takesDirectory && options.directory);
      for (const warning of [...repeats, ...warnings]) session.warn(`Warning: ${warning}`);
      if (isClientCommand(row.name, line)) await session.prepareClient(options.directory);
      outcome.code = await runInSession(
        session,
        async () =>
          (await runForDocker(session, row.name, line)) ??
          (await definition.run(session, args, options)) ??
          0,
      );
    };
    command.action(() => execute(command.args));
    // A subcommand has its own help, and runs as the first argument of its parent.
    for (const verb of command.commands) verb.action(() => execute([verb.name(), ...verb.args], verb));
  }
  program.commandsGroup(`${OTHER_GROUP}:`).helpCommand('help [command]', 'Show help for a command');
}

/** As in commander, a flag's letter comes before its name. A second name does not. */
const sortKey = (option: Option): string => /^-(\w)$/.exec(option.short ?? '')?.[1] ?? option.name();
/** commander's types lack this method of its help. */
const OPTION_ORDER = { compareOptions: (a: Option, b: Option) => sortKey(a).localeCompare(sortKey(b)) };

/** commander's help, with the lists of options moved behind the lists of commands. */
function helpWithCommandsFirst(command: Command, helper: Help): string {
  const sections = Help.prototype.formatHelp.call(helper, command, helper).trimEnd().split('\n\n');
  const isOptions = (section: string) => Number(/^[\w -]*Options:\n/.test(section));
  sections.sort((a, b) => isOptions(a) - isOptions(b));
  return `${sections.join('\n\n')}\n`;
}

function usedGlobalOptions(this: Help, command: Command): Option[] {
  const unused = unusedSharedFlags(command);
  return Help.prototype.visibleGlobalOptions.call(this, command).filter((one) => !unused.includes(one));
}

/** Declares the shared flags, which can stand before or after a command's name. */
function addGlobals(program: Command): void {
  const contextFile = new Option(
    '--context-file <path>',
    "kubeconfig, context.json or local store's directory; also --kubeconfig",
  );
  // As a second name in the flags, it would widen every list of options.
  contextFile.short = '--kubeconfig';
  program
    .addOption(new Option('--cluster <name>', 'name of the cluster (TROUPE_CLUSTER; default "dev")'))
    .addOption(
      new Option('--server <url>', 'NATS server URL (TROUPE_SERVER; NATS_URL if no cluster is up here)'),
    )
    .addOption(new Option('--user <name>', 'NATS username; set the password in TROUPE_PASSWORD'))
    .addOption(contextFile)
    .addOption(
      new Option(
        '-n, --namespace <name>',
        'namespace of this request (default: the kubeconfig\'s, or "default")',
      ),
    )
    .addOption(new Option('--request-timeout <duration>', 'timeout for each request, such as 5s'));
  declareConnectionFlags(program);
}

function configureCommand(command: Command, { io }: CliWorld): void {
  command
    .exitOverride()
    .helpOption('-h, --help', 'display help')
    .configureOutput({
      writeOut: (text) => io.stdout.write(text),
      // run() prints errors, so commander must not print them too.
      writeErr: () => {},
      outputError: () => {},
    })
    .showSuggestionAfterError(false);
}

/** Runs `work` and always closes the session. Reports an unreachable cluster with its name and a hint. */
async function runInSession(session: Session, work: () => ReturnType<Action<unknown>>): Promise<number> {
  const { signal } = session.io;
  // Ctrl-C cancels all requests in flight.
  const onAbort = () => void session.close();
  signal.addEventListener('abort', onAbort);
  try {
    return (await work()) ?? 0;
  } catch (error) {
    if (signal.aborted && (error instanceof TroupeError || isAbort(error))) return INTERRUPTED;
    // A host that refuses a request, as for a paused actor, gives the reason itself.
    if (error instanceof TroupeError && !error.details.noResponders && (await session.isConnected()))
      throw withOneLine(error);
    const text =
      session.server && unreachableText(session.cluster, session.server, error, session.kubeconfig);
    if (!text) throw error;
    const local = session.localStore?.directory ?? session.embedded?.natsDirectory;
    session.warn(local ? `No program serves the actors in ${local}: start yours, and try again` : text);
    throw new AlreadyReportedError();
  } finally {
    signal.removeEventListener('abort', onAbort);
    await session.close().finally(() => session.leaveStore());
  }
}

/** The conventional exit code after SIGINT. */
const INTERRUPTED = 130;

function isAbort(error: unknown): boolean {
  return error instanceof Error && error.name === 'AbortError';
}

/** Converts commander's errors to kubectl's messages. */
function toUsageError(
  error: CommanderError,
  argv: readonly string[],
  rows: readonly CommandRow[],
): UsageError {
  const named = argv.find((word) => rows.some(({ name }) => name === word));
  const subject = /'([^']*)'/.exec(error.message)?.[1] ?? '';
  switch (error.code) {
    case 'commander.help':
      return unknownTopic(argv);
    case 'commander.unknownCommand':
    case 'commander.excessArguments':
      if (named && !argv.slice(0, argv.indexOf(named)).includes(subject))
        return new UsageError(`unexpected arguments: ${error.message.replace(/^error: /, '')}`, named);
      return unknownCommand(subject);
    case 'commander.unknownOption': {
      const letter = /^-([^-])/.exec(subject)?.[1];
      const flag = letter ? `unknown shorthand flag: '${letter}' in ${subject}` : `unknown flag: ${subject}`;
      return new UsageError(flag, named ?? '', { flag: letter ? undefined : subject.split('=')[0] });
    }
    case 'commander.optionMissingArgument': {
      const flag = subject.split(/[ ,]+/).find((part) => part.startsWith('--')) ?? subject;
      return new UsageError(`flag needs an argument: ${flag}`, named ?? '');
    }
    default:
      return new UsageError(error.message.replace(/^error: /, ''), named);
  }
}

/** commander fails in the same way for `troupe help nonsense` and for options without a command. */
function unknownTopic(argv: readonly string[]): UsageError {
  const topic = argv.includes('help') ? argv[argv.indexOf('help') + 1] : undefined;
  return topic ? unknownCommand(topic) : new UsageError('a command is required: see "troupe --help"');
}

function unknownCommand(verb: string): UsageError {
  return new UsageError(`unknown command "${verb}" for "troupe"`, undefined, { verb });
}
