// `troupe patch`: updates fields of an object.

import { parseObjectId } from '../../client/target.ts';
import { HEADER } from '../../messaging/envelope.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { parseDocuments } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { markDryRun, parseDryRun } from '../change/dry-run.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { changeText, parseOutputFormat } from '../print/output.ts';
import { clientPath, discoverSelections } from '../resources.ts';
import type { Session } from '../session.ts';

export interface PatchCommandOptions {
  readonly patch?: string;
  readonly patchFile?: string;
  readonly type?: string;
  readonly subresource?: string;
  readonly dryRun?: string | true;
  readonly output?: string;
}

const MEDIA_TYPES: Readonly<Record<string, string>> = {
  merge: 'application/merge-patch+json',
  json: 'application/json-patch+json',
  strategic: 'application/strategic-merge-patch+json',
};
const SUBRESOURCES = ['status'];

export const command: CommandDefinition<PatchCommandOptions> = {
  declare(command) {
    command
      .argument('[args...]')
      .usage('(TYPE NAME | TYPE/NAME) (-p PATCH | --patch-file FILE) [options]')
      .option('-p, --patch <patch>', 'the patch, as JSON or YAML')
      .option('--patch-file <file>', 'file with the patch; - for standard input')
      .option('--type <type>', 'strategic, merge or json (default: strategic; merge for custom resources)')
      .option('--subresource <name>', 'subresource to patch: status')
      .option('--dry-run [mode]', 'validate without storing: =server (if no mode is given) or =none')
      .option('-o, --output <format>', 'output format: json, yaml or name')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Label a pod',
          `  troupe patch pod web -p '{"metadata":{"labels":{"tier":"front"}}}'`,
          '',
          '  # Satisfy a readiness gate',
          '  troupe patch pod web --subresource=status \\',
          `    -p '{"status":{"conditions":[{"type":"example.com/ready","status":"True"}]}}'`,
        ].join('\n'),
      );
  },
  run: patch,
};

async function patch(session: Session, args: string[], options: PatchCommandOptions): Promise<void> {
  const { subresource, dryRun } = options;
  if (options.type !== undefined && !Object.hasOwn(MEDIA_TYPES, options.type))
    throw new UsageError(`--type must be one of [json merge strategic], not "${options.type}"`);
  if (subresource !== undefined && !SUBRESOURCES.includes(subresource)) {
    throw new UsageError(
      `invalid subresource value: "${subresource}". Must be one of [${SUBRESOURCES.join(' ')}]`,
    );
  }
  const isDryRun = parseDryRun(dryRun);
  const output = parseOutputFormat(options.output, ['json', 'yaml', 'name']);
  const body = await readPatchBody(session, options);
  const client = await session.client();
  for (const { kind, names } of await discoverSelections(session, args, 'patch')) {
    if (names.length === 0) throw new UsageError('resource(s) were provided, but no name was specified');
    const type = options.type ?? (kind.resource ? 'merge' : 'strategic');
    for (const name of names) {
      const path = clientPath(kind, session.namespace, name);
      const request = {
        patch: body,
        type: MEDIA_TYPES[type]!,
        options: { subresource, fieldManager: 'troupe-patch', dryRun: isDryRun },
      };
      const { value, headers } = await client.raw.patch(parseObjectId(kind, path), request);
      const isSame = headers[HEADER.result] === 'unchanged';
      const outcome = isSame ? 'patched (no change)' : 'patched';
      session.io.stdout.write(changeText(value as KubeObject, markDryRun(outcome, isDryRun), output));
    }
  }
}

async function readPatchBody(
  session: Session,
  { patch: text, patchFile, type }: PatchCommandOptions,
): Promise<object> {
  if (text !== undefined && patchFile !== undefined) {
    throw new UsageError('cannot specify --patch and --patch-file together');
  }
  if (text === undefined && patchFile === undefined) {
    throw new UsageError('must specify --patch or --patch-file containing the contents of the patch');
  }
  const [source] =
    text === undefined ? await session.io.sources(patchFile!, false) : [{ name: 'the patch', text }];
  const onWarning = (warning: string) => session.warn(`Warning: ${warning}`);
  try {
    const [patch, ...more] = parseDocuments(source!.text, source!.name, { onWarning });
    if (patch && more.length === 0 && (type === 'json' || isPlainObject(patch.value)))
      return patch.value as object;
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
  throw new UsageError('the patch must be one object');
}
