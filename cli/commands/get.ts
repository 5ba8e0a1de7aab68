// `troupe get`: lists or watches objects, printed as tables, JSON, YAML or names.

import type { WatchEvent } from '../../client/index.ts';
import type { Column } from '../../schemas/columns/column.ts';
import { columnsOf } from '../../schemas/columns/columns.ts';
import { byLastSeen } from '../../schemas/columns/events.ts';
import { FREQUENT_COLUMNS } from '../../schemas/columns/frequent-kinds.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { groupOf, type Kind, resourceOf } from '../../schemas/kind.ts';
import { exactPlural, findKind } from '../../schemas/kind-table.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { CommandDefinition } from '../command.ts';
import { serverErrorText, UsageError } from '../errors.ts';
import { POINT_FORMS, parsePointFlag } from '../point-in-time.ts';
import {
  documentText,
  listOf,
  type OutputFormat,
  parseOutputFormat,
  typedName,
  typeName,
} from '../print/output.ts';
import { Table } from '../print/table.ts';
import { clientPath, discoverSelections, kindWordsOf, type Selection } from '../resources.ts';
import type { Session } from '../session.ts';

export interface GetOptions {
  readonly allNamespaces?: boolean;
  readonly output?: string;
  readonly selector?: string;
  readonly fieldSelector?: string;
  readonly asOf?: string;
  readonly watch?: boolean;
  readonly watchOnly?: boolean;
  readonly showManagedFields?: boolean;
  readonly showLabels?: boolean;
  readonly headers?: boolean;
  readonly ignoreNotFound?: boolean;
}

interface ListingOptions extends GetOptions {
  /** Overrides the kind's default columns. */
  readonly columns?: (wide: boolean) => Column[];
}

export const command: CommandDefinition<GetOptions> = {
  takesDirectory: true,
  declare(command) {
    declareListing(
      command
        .argument('[resources...]', 'KIND[,KIND] [NAME...] or KIND/NAME...')
        .usage('(KIND[,KIND] [NAME...] | KIND/NAME...) [options]'),
    )
      .option('--show-managed-fields', 'keep managedFields in JSON and YAML output')
      .option('--as-of <when>', `show the state at ${POINT_FORMS}`)
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # List all pods with extra columns, such as the node',
          '  troupe get pods -o wide',
          '',
          '  # Show one pod as YAML',
          '  troupe get pod/web -o yaml',
          '',
          '  # Follow the pods of an application in all namespaces',
          '  troupe get pods -A -l app=web -w',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    const isFrequent = (word: string) => FREQUENT_COLUMNS.has(findKind(word)?.plural ?? '');
    if (!kindWordsOf(args).every(isFrequent)) await import('../../schemas/built-in-kinds.ts');
    return getObjects(session, await discoverSelections(session, args, 'get'), {
      ...options,
      asOf: parsePointFlag('--as-of', options.asOf, session.clock.now()),
    });
  },
};

/** Declares the options that listing commands share. */
export function declareListing(command: Parameters<CommandDefinition['declare']>[0]) {
  return command
    .option('-A, --all-namespaces', 'include all namespaces')
    .option('-o, --output <format>', 'output format: json, yaml, name or wide')
    .option('-l, --selector <labels>', "label selector, such as 'app=web,tier in (a,b)'")
    .option('--field-selector <fields>', 'field selector, such as status.phase=Running')
    .option('-w, --watch', 'watch for changes after listing')
    .option('--watch-only', 'watch for changes without listing first')
    .option('--show-labels', 'show all labels in the last column')
    .option('--no-headers', 'omit the header row')
    .option('--ignore-not-found', 'exit with 0 when the object does not exist');
}

export async function getObjects(
  session: Session,
  selections: Selection[],
  options: ListingOptions,
): Promise<number> {
  const output = parseOutputFormat(options.output);
  const named = selections.some(({ names }) => names.length > 0);
  if (named && (options.selector || options.fieldSelector)) {
    throw new UsageError('name cannot be provided when a selector is specified');
  }
  if (named && options.allNamespaces) {
    throw new UsageError('a resource cannot be retrieved by name across all namespaces');
  }
  if (options.asOf && (options.watch || options.watchOnly))
    throw new UsageError('--as-of cannot be used with --watch');
  if (options.watch || options.watchOnly) return watch(session, selections, options, output);

  const found: { kind: Kind; objects: KubeObject[] }[] = [];
  const errors: TroupeError[] = [];
  const skip = (error: unknown): KubeObject[] => {
    if (!hasCode(error, 'FORBIDDEN')) throw error;
    errors.push(error);
    return [];
  };
  for (const { kind, names } of selections) {
    const objects = names.length > 0 ? [] : await listAll(session, kind, options).catch(skip);
    const client = await session.client();
    for (const name of names) {
      try {
        objects.push(
          await client.get(exactPlural(kind), clientPath(kind, session.namespace, name), {
            asOf: options.asOf,
          }),
        );
      } catch (error) {
        if (!hasCode(error, 'NOT_FOUND')) skip(error);
        else if (!options.ignoreNotFound) errors.push(error);
      }
    }
    found.push({ kind, objects });
  }
  // An empty list would say that there are no such objects.
  if (errors.length === 0 || found.some(({ objects }) => objects.length > 0))
    print(session, found, output, options, named);
  for (const error of errors) session.warn(serverErrorText(error));
  return errors.length > 0 ? 1 : 0;
}

async function listAll(session: Session, kind: Kind, options: GetOptions): Promise<KubeObject[]> {
  const client = await session.client();
  const { items } = await client.list(exactPlural(kind), {
    ...criteriaOf(session, options),
    asOf: options.asOf,
  });
  return kind.plural === 'events' ? items.sort(byLastSeen) : items;
}

function criteriaOf(session: Session, { allNamespaces, selector, fieldSelector }: GetOptions) {
  return {
    namespace: allNamespaces ? undefined : session.namespace,
    labelSelector: selector,
    fieldSelector,
  };
}

function print(
  session: Session,
  found: { kind: Kind; objects: KubeObject[] }[],
  output: OutputFormat | undefined,
  options: ListingOptions,
  named: boolean,
): void {
  const { stdout } = session.io;
  const all = found.flatMap(({ objects }) => objects);
  if (output === 'json' || output === 'yaml') {
    const single = named && found.length === 1 && found[0]!.objects.length === 1;
    if (named && all.length === 0) return;
    stdout.write(documentText(single ? all[0] : listOf(all), output, options.showManagedFields));
  } else if (output === 'name') {
    for (const object of all) session.print(typedName(object));
  } else if (all.length === 0) {
    if (!named) warnNoResources(session, found, options);
  } else {
    const hasSeveralKinds = found.filter(({ objects }) => objects.length > 0).length > 1;
    const tables = found
      .filter(({ objects }) => objects.length > 0)
      .map(({ kind, objects }) =>
        tableOf(kind, options, output, hasSeveralKinds).rows(objects, session.clock.now()),
      );
    stdout.write(tables.join('\n'));
  }
}

function warnNoResources(session: Session, found: { kind: Kind }[], { allNamespaces }: GetOptions): void {
  const namespaced = found.some(({ kind }) => kind.namespaced);
  const where = namespaced && !allNamespaces ? ` in ${session.namespace} namespace.` : '';
  session.warn(`No resources found${where}`);
}

function tableOf(
  kind: Kind,
  options: ListingOptions,
  output: OutputFormat | undefined,
  hasSeveralKinds: boolean,
): Table {
  const wide = output === 'wide';
  const columns = kind.columns ?? FREQUENT_COLUMNS.get(kind.plural);
  return new Table({
    columns: options.columns?.(wide) ?? columnsOf({ ...kind, columns }, wide),
    withNamespace: options.allNamespaces === true && kind.namespaced,
    showLabels: options.showLabels,
    noHeaders: options.headers === false,
    prefix: hasSeveralKinds ? `${typeName(kind)}/` : '',
  });
}

async function watch(
  session: Session,
  selections: Selection[],
  options: ListingOptions,
  output: OutputFormat | undefined,
): Promise<number> {
  const [selection, ...more] = selections;
  if (!selection || more.length > 0) throw new UsageError('you may only specify a single resource type');
  const { kind, names } = selection;
  if (names.length > 1) {
    throw new UsageError('watch is only supported on individual resources and resource collections');
  }
  const [name] = names;
  const criteria = criteriaOf(session, options);
  if (name !== undefined) criteria.fieldSelector = `metadata.name=${name}`;
  const table = tableOf(kind, options, output, false);
  const show = (objects: KubeObject[]) => {
    if (objects.length === 0) return;
    if (output === 'name') for (const object of objects) session.print(typedName(object));
    else if (output === 'json')
      for (const object of objects)
        session.io.stdout.write(documentText(object, output, options.showManagedFields));
    else if (output === 'yaml') {
      for (const object of objects)
        session.io.stdout.write(`${documentText(object, output, options.showManagedFields)}---\n`);
    } else session.io.stdout.write(table.rows(objects, session.clock.now()));
  };
  const client = await session.client();
  let initial: KubeObject[] | undefined = [];
  const { signal } = session.io;
  for await (const event of client.watch(exactPlural(kind), { ...criteria, signal })) {
    if (initial === undefined) {
      if (event.type !== 'BOOKMARK') show([event.object]);
    } else if (isInitialEnd(event)) {
      if (name !== undefined && initial.length === 0) throw notFoundError(kind, name);
      if (!options.watchOnly) show(kind.plural === 'events' ? initial.sort(byLastSeen) : initial);
      initial = undefined;
    } else initial.push(event.object);
  }
  return 0;
}

function isInitialEnd({ type }: WatchEvent): boolean {
  return type === 'BOOKMARK';
}

function notFoundError(kind: Kind, name: string): TroupeError {
  const group = groupOf(kind);
  return new TroupeError('NOT_FOUND', `${resourceOf(kind)}${group && `.${group}`} "${name}" not found`, {
    details: { name, kind: resourceOf(kind) },
  });
}
