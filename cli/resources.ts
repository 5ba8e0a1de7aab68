// Parses the `KIND[,KIND] [NAME…]` and `KIND/NAME…` arguments of a command line, with kubectl's error messages.

import { type Client, kindNamed } from '../client/index.ts';
import { hasCode } from '../schemas/errors.ts';
import { resourceHint } from '../schemas/k3s-hints.ts';
import type { Kind } from '../schemas/kind.ts';
import { BUILT_IN, exactPlural, isSharedName, type KindTable } from '../schemas/kind-table.ts';
import { errorText, UsageError, withOneLine } from './errors.ts';
import type { Session } from './session.ts';
import { suggestionText } from './suggestions.ts';

/** The named objects of one kind, or all of them if `names` is empty. */
export interface Selection {
  readonly kind: Kind;
  readonly names: readonly string[];
}

/** Returns a kind table that can resolve `words`. Queries the cluster only if one of them may be a custom kind. */
export async function kindsFor(session: Session, words: readonly string[]): Promise<KindTable> {
  const isBuiltIn = words.every((word) => word === '' || (BUILT_IN.find(word) && !isSharedName(word)));
  return isBuiltIn ? BUILT_IN : (await session.client()).kinds.refresh();
}

/** Like `parseSelections`, but also resolves the cluster's custom kinds. */
export async function discoverSelections(
  session: Session,
  args: readonly string[],
  verb: string,
): Promise<Selection[]> {
  return parseSelections(args, verb, await kindsFor(session, kindWordsOf(args)));
}

/** The names of kinds and categories in the arguments. */
export function kindWordsOf(args: readonly string[]): string[] {
  const typed = args.filter((arg) => arg.includes('/')).map((arg) => arg.split('/')[0]!);
  return typed.length > 0 ? typed : (args[0] ?? '').split(',');
}

export function parseSelections(args: readonly string[], verb: string, table = BUILT_IN): Selection[] {
  const [first, ...rest] = args;
  if (first === undefined) {
    throw new UsageError(
      `You must specify the type of resource to ${verb}. ` +
        'Use "troupe api-resources" for a complete list of supported resources.',
    );
  }
  if (!args.some((arg) => arg.includes('/'))) {
    return resolveKindList(first, table).map((kind) => ({ kind, names: rest }));
  }
  const selections: { kind: Kind; names: string[] }[] = [];
  for (const arg of args) {
    const [word, name, ...more] = arg.split('/');
    if (name === undefined) throw new UsageError(mixedFormsMessage(verb));
    if (!word || !name || more.length > 0) {
      throw new UsageError(
        'arguments in resource/name form must have a single resource and name, as in pod/web',
      );
    }
    const kind = resolveKindName(word, table);
    const last = selections.at(-1);
    if (last?.kind === kind) last.names.push(name);
    else selections.push({ kind, names: [name] });
  }
  return selections;
}

function mixedFormsMessage(verb: string): string {
  return (
    'there is no need to specify a resource type as a separate argument when passing arguments in ' +
    'resource/name ' +
    `form (e.g. 'troupe ${verb} resource/<resource_name>' instead of ` +
    `'troupe ${verb} resource resource/<resource_name>'`
  );
}

/** Resolves a list such as `pods,nodes`, or a category such as `all`. */
function resolveKindList(words: string, table: KindTable): Kind[] {
  const kinds = words.split(',').flatMap((word) => {
    const members = table.preferred.filter(({ categories }) => categories.includes(word));
    return members.length > 0 ? members : [resolveKindName(word, table)];
  });
  return [...new Set(kinds)];
}

export function resolveKindName(word: string, table = BUILT_IN): Kind {
  try {
    return kindNamed(word, table);
  } catch (error) {
    if (!hasCode(error, 'UNSUPPORTED')) throw error;
    if (resourceHint(word)) throw new UsageError(error.message);
    const plurals = table.preferred.map(({ resource, plural }) => resource ?? plural);
    const singulars = table.preferred.map(({ singular }) => singular);
    const suggestion = suggestionText(word, plurals) || suggestionText(word, singulars);
    throw new UsageError(error.message + suggestion);
  }
}

/** Returns an object's path for the client: `default/web`, or `n1` for a cluster-scoped kind. */
export function clientPath(kind: Kind, namespace: string, name: string): string {
  return kind.namespaced ? `${namespace}/${name}` : name;
}

/**
 * Returns the paths of the named objects, or else of those in the namespace that the selector or `all` matches. Returns
 * undefined if none of these is given. Errors: a UsageError for names together with a selector.
 */
export async function resolveClientPaths(
  session: Session,
  client: Client,
  { kind, names }: Selection,
  { selector, all }: { readonly selector?: string; readonly all?: boolean },
): Promise<string[] | undefined> {
  if (names.length > 0 && selector !== undefined) {
    throw new UsageError('name cannot be provided when a selector is specified');
  }
  if (names.length > 0) return names.map((name) => clientPath(kind, session.namespace, name));
  if (!selector && !all) return undefined;
  const { items } = await client.list(exactPlural(kind), {
    namespace: session.namespace,
    labelSelector: selector,
  });
  return items.map(({ metadata }) => clientPath(kind, metadata.namespace ?? '', metadata.name));
}

/**
 * Runs `work` on each item in turn. A failure is reported and does not stop the other items. Resolves to the exit code.
 */
export async function runForEach<T>(
  session: Session,
  items: readonly T[],
  work: (item: T) => Promise<void>,
): Promise<number> {
  let failed = 0;
  for (const item of items) {
    try {
      await work(item);
    } catch (error) {
      if (!(error instanceof UsageError) && !hasCode(error, 'NOT_FOUND', 'CONFLICT', 'INVALID')) throw error;
      session.io.stderr.write(`${errorText(withOneLine(error))}\n`);
      failed += 1;
    }
  }
  return failed > 0 ? 1 : 0;
}
