// `troupe apply`: creates or updates objects from manifest files.

import { asApplied } from '../../actors/resources/index.ts';
import type { Client, FieldValidation, WriteOptions } from '../../client/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import { exactPlural } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { validate } from '../../schemas/validate.ts';
import { type DryRunMode, parseDryRunMode } from '../change/dry-run.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import { checkNamespace, type FileOptions, forEachManifest } from '../manifests.ts';
import { documentText, listOf, type OutputFormat, parseOutputFormat, typedName } from '../print/output.ts';
import { clientPath } from '../resources.ts';
import type { Session } from '../session.ts';

export interface WriteCommandOptions extends FileOptions {
  readonly dryRun?: string | true;
  readonly validate?: string | true;
  readonly output?: string;
}

export const command: CommandDefinition<WriteCommandOptions> = {
  declare(command) {
    declareWriteFlags(command).addHelpText(
      'after',
      [
        '',
        'Examples:',
        '  # Apply the configuration in pod.yaml',
        '  troupe apply -f pod.yaml',
        '',
        '  # Apply a manifest from standard input',
        '  cat pod.yaml | troupe apply -f -',
        '',
        '  # Apply every .yaml, .yml and .json file in a directory',
        '  troupe apply -f manifests/ -R',
      ].join('\n'),
    );
  },
  run: (session, args, options) => writeManifests(session, args, options, 'apply'),
};

/** Declares the options that `apply` and `create` share. */
export function declareWriteFlags(command: Parameters<CommandDefinition['declare']>[0]) {
  return command
    .argument('[args...]')
    .usage('-f FILENAME [options]')
    .option(
      '-f, --filename <file>',
      'file, directory or - for standard input; may be repeated',
      collectRepeated,
    )
    .option('-R, --recursive', 'read directories recursively')
    .option('--dry-run [mode]', 'validate without storing: =client (if no mode is given), =server or =none')
    .option('--validate [mode]', 'handling of unknown fields: strict (reject), warn or ignore', 'strict')
    .option('-o, --output <format>', 'output format: json, yaml or name');
}

/** Runs `apply` or `create` for every object in the manifest files. */
export async function writeManifests(
  session: Session,
  args: readonly string[],
  options: WriteCommandOptions,
  verb: 'apply' | 'create',
): Promise<number> {
  if (args.length > 0) throw new UsageError(`Unexpected args: [${args.join(' ')}]`, verb);
  if (!options.filename) throw new UsageError('must specify -f', verb);
  const output = parseOutputFormat(options.output, ['json', 'yaml', 'name']);
  const dryRun = parseDryRunMode(options.dryRun);
  const fieldValidation = parseValidation(options.validate);
  const client = await session.client();
  const done: KubeObject[] = [];
  const gerund = verb === 'apply' ? 'applying' : 'creating';
  const failed = await forEachManifest(session, options, { verb, gerund }, async (given) => {
    checkNamespace(session, given);
    const fieldManager = verb === 'apply' ? 'troupe-client-side-apply' : 'troupe-create';
    const writing = {
      namespace: session.namespace,
      fieldManager,
      fieldValidation,
      dryRun: dryRun === 'server',
    };
    const { object, result } =
      dryRun === 'client'
        ? await dryRunOnClient(client, given, verb, writing)
        : await writeToServer(client, given, verb, writing);
    done.push(object);
    printResult(session, object, result, output, dryRun);
  });
  if ((output === 'json' || output === 'yaml') && done.length > 0) {
    const value = done.length === 1 && failed === 0 ? done[0] : listOf(done);
    session.io.stdout.write(documentText(value, output));
  }
  return failed > 0 ? 1 : 0;
}

/** Creates one object that was generated from command-line flags. */
export async function createGenerated(
  session: Session,
  given: KubeObject,
  options: Pick<WriteCommandOptions, 'dryRun' | 'output'>,
  result = 'created',
): Promise<void> {
  const output = parseOutputFormat(options.output, ['json', 'yaml', 'name']);
  const dryRun = parseDryRunMode(options.dryRun);
  const { namespace } = session.globals;
  const object =
    namespace && given.kind !== 'Namespace'
      ? { ...given, metadata: { ...given.metadata, namespace } }
      : given;
  if (dryRun === 'client') orThrow(validate(object, { strict: true }));
  const writing = {
    namespace: session.namespace,
    fieldManager: 'troupe-create',
    dryRun: dryRun === 'server',
  } as const;
  const shown = dryRun === 'client' ? object : await (await session.client()).create(object, writing);
  printResult(session, shown, result, output, dryRun);
  if (output === 'json' || output === 'yaml') session.io.stdout.write(documentText(shown, output));
}

async function writeToServer(
  client: Client,
  given: KubeObject,
  verb: 'apply' | 'create',
  options: WriteOptions,
): Promise<{ object: KubeObject; result: string }> {
  if (verb === 'apply') return (await client.apply(given, options))[0]!;
  // An exported object has a resourceVersion, which the API rejects on create.
  const metadata = { ...given.metadata, resourceVersion: undefined };
  return { object: await client.create({ ...given, metadata }, options), result: 'created' };
}

/** Client-side dry run: validates the object locally and queries the server only for whether it exists. */
async function dryRunOnClient(
  client: Client,
  given: KubeObject,
  verb: 'apply' | 'create',
  options: WriteOptions,
): Promise<{ object: KubeObject; result: string }> {
  const { namespace = 'default', fieldValidation } = options;
  const kind = (await client.kinds.tableWith((table) => table.of(given))).of(given);
  const needsNamespace = kind?.namespaced && !given.metadata?.namespace;
  const namespaced = needsNamespace ? { ...given, metadata: { ...given.metadata, namespace } } : given;
  const { object } = orThrow(
    validate(verb === 'apply' ? asApplied(namespaced) : namespaced, {
      strict: fieldValidation === 'Strict',
      kind,
    }),
  );
  if (verb === 'create' || !kind) return { object, result: 'created' };
  const { name, namespace: objectNamespace = namespace } = object.metadata;
  try {
    await client.get(exactPlural(kind), clientPath(kind, objectNamespace, name));
    return { object, result: 'configured' };
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return { object, result: 'created' };
    throw error;
  }
}

function printResult(
  session: Session,
  object: KubeObject,
  result: string,
  output: OutputFormat | undefined,
  dryRun: DryRunMode,
): void {
  const mark = { none: '', client: ' (dry run)', server: ' (server dry run)' }[dryRun];
  if (output === 'name') session.print(typedName(object));
  else if (output === undefined) session.print(`${typedName(object)} ${result}${mark}`);
}

function parseValidation(mode: string | true | undefined): FieldValidation {
  if (mode === undefined || mode === true || mode === 'strict' || mode === 'true') return 'Strict';
  if (mode === 'warn') return 'Warn';
  if (mode === 'ignore' || mode === 'false') return 'Ignore';
  const allowed = 'must be one of: strict (or true), warn, ignore (or false)';
  throw new UsageError(`invalid - validate option "${mode}"; ${allowed}`);
}
