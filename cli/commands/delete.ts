// `troupe delete`: deletes objects and, by default, waits until they are removed.

import type { Client, DeleteOptions } from '../../client/index.ts';
import { combineSignals } from '../../client/signals.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { hasCode, type TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { exactPlural } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { serverErrorText, UsageError } from '../errors.ts';
import { checkNamespace, type FileOptions, forEachManifest } from '../manifests.ts';
import { parseOutputFormat, typeName } from '../print/output.ts';
import { parseDuration } from '../print/time.ts';
import { withProgress } from '../progress.ts';
import { waitForRemoval } from '../removal.ts';
import { clientPath, discoverSelections, type Selection } from '../resources.ts';
import type { Session } from '../session.ts';

interface DeleteCommandOptions extends FileOptions {
  readonly selector?: string;
  readonly all?: boolean;
  readonly allNamespaces?: boolean;
  readonly gracePeriod?: string;
  readonly force?: boolean;
  readonly now?: boolean;
  readonly wait?: string | true;
  readonly timeout?: string;
  readonly ignoreNotFound?: boolean;
  readonly output?: string;
  readonly cascade?: string;
}

/** Each object needs a watch, and a host limits the watches of a user. */
const MAX_WATCHES = 16;

interface Target {
  readonly kind: Kind;
  readonly namespace: string;
  readonly name: string;
}

const FORCE_WARNING =
  'Warning: Immediate deletion does not wait for confirmation that the running resource has been ' +
  'terminated. ' +
  'The resource may continue to run on the cluster indefinitely.';

export const command: CommandDefinition<DeleteCommandOptions> = {
  declare(command) {
    command
      .argument('[resources...]', 'KIND NAME... or KIND/NAME...')
      .usage('(-f FILENAME | KIND (NAME... | -l LABELS | --all) | KIND/NAME...) [options]')
      .option('-f, --filename <file>', 'delete the objects of this file; may be repeated', collectRepeated)
      .option('-R, --recursive', 'read directories recursively')
      .option('-l, --selector <labels>', 'delete the objects with these labels')
      .option('--all', 'delete all objects of the kind in the namespace')
      .option('-A, --all-namespaces', 'with --all or -l: in all namespaces')
      .option('--grace-period <seconds>', 'seconds allowed for graceful termination', '-1')
      .option('--force', 'do not wait for the node to confirm')
      .option('--now', 'the same as --grace-period=1')
      .option(
        '--cascade [how]',
        'delete dependents afterwards (background), first (foreground) or never (orphan)',
      )
      .option('--wait [wait]', 'wait until the objects are gone', 'true')
      .option('--timeout <duration>', 'maximum time to wait; 0 means no limit', '0')
      .option('--ignore-not-found', 'exit with 0 when the object does not exist')
      .option('-o, --output <format>', 'output format: name')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Delete a pod using the type and name in pod.yaml',
          '  troupe delete -f pod.yaml',
          '',
          '  # Delete pods with the label app=web',
          '  troupe delete pods -l app=web',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    const settings = parseDeleteSettings(args, options);
    const client = await session.client();
    if (options.force) session.warn(FORCE_WARNING);
    const deletion = new Deletion(session, client, settings, options);
    const failed = options.filename
      ? await deletion.deleteFromFiles(options)
      : await deletion.deleteSelections(await discoverSelections(session, args, 'delete'));
    await deletion.waitForAll();
    return failed > 0 ? 1 : 0;
  },
};

/** kubectl also accepts the deprecated values `true` and `false`. */
const CASCADES = {
  background: 'Background',
  foreground: 'Foreground',
  orphan: 'Orphan',
  true: 'Background',
  false: 'Orphan',
} as const;

function parseCascade(how: string | undefined): DeleteOptions['propagationPolicy'] {
  if (how === undefined) return undefined;
  if (Object.hasOwn(CASCADES, how)) return CASCADES[how as keyof typeof CASCADES];
  throw new UsageError(`invalid cascade value (${how}). Must be "background", "foreground", or "orphan"`);
}

interface DeleteSettings {
  readonly propagationPolicy: DeleteOptions['propagationPolicy'];
  readonly gracePeriodSeconds: number | undefined;
  readonly wait: boolean;
  readonly timeoutMs: number;
  readonly namesOnly: boolean;
}

/** Validates and combines the options by kubectl's rules. */
function parseDeleteSettings(args: readonly string[], options: DeleteCommandOptions): DeleteSettings {
  if (args.length === 0 && !options.filename) {
    throw new UsageError(
      'You must provide one or more resources by argument or filename.\nExample resource ' +
        'specifications include:\n' +
        "   '-f rsrc.yaml'\n   '--filename=rsrc.json'\n   '<resource> <name>'\n   '<resource>'",
    );
  }
  if (args.length > 0 && options.filename) {
    throw new UsageError(
      'when paths, URLs, or stdin is provided as input, you may not specify resource arguments as well',
    );
  }
  if (options.all && options.selector) {
    throw new UsageError("setting 'all' parameter but found a non empty selector. ");
  }
  const given = Number(options.gracePeriod ?? '-1');
  if (!Number.isInteger(given)) {
    const value = options.gracePeriod;
    throw new UsageError(
      `invalid argument "${value}" for "--grace-period" flag: must be a whole number`,
      'delete',
    );
  }
  if (options.now && given !== -1)
    throw new UsageError('--now and --grace-period cannot be specified together');
  if (options.force && given > 0) {
    throw new UsageError('--force and --grace-period greater than 0 cannot be specified together');
  }
  const timeoutMs = parseDuration(options.timeout ?? '0');
  if (timeoutMs === undefined)
    throw new UsageError(`invalid argument "${options.timeout}" for "--timeout" flag`);
  const seconds = options.now ? 1 : options.force ? 0 : given === 0 ? 1 : given;
  return {
    propagationPolicy: parseCascade(options.cascade),
    gracePeriodSeconds: seconds < 0 ? undefined : seconds,
    wait: String(options.wait ?? 'true') !== 'false' && !options.force,
    timeoutMs,
    namesOnly: parseOutputFormat(options.output, ['name']) === 'name',
  };
}

class Deletion {
  readonly #session: Session;
  readonly #client: Client;
  readonly #settings: DeleteSettings;
  readonly #options: DeleteCommandOptions;
  /** Objects whose deletion was requested and that may still exist. */
  readonly #terminating: (Target & { readonly uid: string | undefined })[] = [];

  constructor(session: Session, client: Client, settings: DeleteSettings, options: DeleteCommandOptions) {
    this.#session = session;
    this.#client = client;
    this.#settings = settings;
    this.#options = options;
  }

  deleteFromFiles(options: FileOptions): Promise<number> {
    const operation = { verb: 'delete', gerund: 'deleting' };
    return forEachManifest(this.#session, options, operation, async (object) => {
      checkNamespace(this.#session, object);
      const kind = (await this.#client.kinds.tableWith((table) => table.of(object))).of(object);
      if (!kind)
        throw new UsageError(`no matches for kind "${object.kind}" in version "${object.apiVersion}"`);
      const namespace = object.metadata.namespace ?? this.#session.namespace;
      await this.#deleteTarget({ kind, namespace, name: object.metadata.name });
    });
  }

  async deleteSelections(selections: readonly Selection[]): Promise<number> {
    const { all, selector } = this.#options;
    let failed = 0;
    let matched = 0;
    for (const { kind } of selections) this.#checkScope(kind);
    for (const { kind, names } of selections) {
      if (names.length > 0 && (all || selector)) {
        throw new UsageError('name cannot be provided when a selector is specified');
      }
      if (names.length === 0 && !all && !selector) {
        throw new UsageError('resource(s) were provided, but no name was specified');
      }
      const targets =
        names.length > 0 ? this.#targetsByName(kind, names) : await this.#targetsBySelector(kind);
      for (const target of targets) {
        matched += 1;
        try {
          await this.#deleteTarget(target);
        } catch (error) {
          if (!hasCode(error, 'NOT_FOUND', 'CONFLICT', 'FORBIDDEN', 'INVALID', 'UNSUPPORTED')) throw error;
          // An object that disappeared after it was listed counts as deleted.
          if (error.code === 'NOT_FOUND' && names.length === 0) continue;
          failed += 1;
          this.#session.warn(serverErrorText(error as TroupeError));
        }
      }
    }
    if (matched === 0) this.#session.warn('No resources found');
    return failed;
  }

  /** With `--all`, the namespace is the only limit that the user has given. */
  #checkScope({ namespaced, plural }: Kind): void {
    if (namespaced || !this.#session.globals.namespace) return;
    const problem = `--namespace does not apply to ${plural}, which are cluster-scoped`;
    if (this.#options.all) throw new UsageError(`${problem}. Nothing was changed`, 'delete');
    this.#session.warn(`Warning: ${problem}. It is ignored`);
  }

  #targetsByName(kind: Kind, names: readonly string[]): Target[] {
    return names.map((name) => ({ kind, namespace: this.#session.namespace, name }));
  }

  async #targetsBySelector(kind: Kind): Promise<Target[]> {
    const { allNamespaces, selector } = this.#options;
    const namespace = allNamespaces ? undefined : this.#session.namespace;
    const { items } = await this.#client.list(exactPlural(kind), { namespace, labelSelector: selector });
    return items.map(({ metadata }) => ({ kind, namespace: metadata.namespace ?? '', name: metadata.name }));
  }

  async #deleteTarget(target: Target): Promise<void> {
    const { kind, namespace, name } = target;
    const { gracePeriodSeconds, propagationPolicy, namesOnly } = this.#settings;
    const options = {
      ...(gracePeriodSeconds !== undefined && { gracePeriodSeconds }),
      ...(propagationPolicy && { propagationPolicy }),
    };
    let response: KubeObject;
    try {
      response = await this.#client.delete(exactPlural(kind), clientPath(kind, namespace, name), options);
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND') && this.#options.ignoreNotFound) return;
      throw error;
    }
    const word = this.#options.force ? 'force deleted' : 'deleted';
    this.#session.print(namesOnly ? `${typeName(kind)}/${name}` : `${typeName(kind)} "${name}" ${word}`);
    if (response.kind !== 'Status') this.#terminating.push({ ...target, uid: response.metadata.uid });
  }

  async waitForAll(): Promise<void> {
    if (!this.#settings.wait || this.#terminating.length === 0) return;
    const waiting = new Set(this.#terminating);
    const progressText = () => {
      const [first] = waiting;
      const more = waiting.size > 1 ? ` and ${waiting.size - 1} more` : '';
      return `waiting for ${first?.kind.singular} "${first?.name}"${more} to terminate`;
    };
    const { clock, io } = this.#session;
    const { timeoutMs } = this.#settings;
    const expired = new AbortController();
    const timer = timeoutMs > 0 ? clock.after(timeoutMs, () => expired.abort()) : undefined;
    const { signal, release } = combineSignals(io.signal, expired.signal);
    const all = inParallel(this.#terminating, MAX_WATCHES, async (target) => {
      const { kind, name } = target;
      const object = { ...target, namespace: kind.namespaced ? target.namespace : undefined };
      if (await waitForRemoval(this.#client, exactPlural(kind), object, signal)) waiting.delete(target);
      else if (io.signal.aborted) throw this.#session.interrupted();
      else throw new UsageError(`timed out waiting for the condition on ${kind.plural}/${name}`);
    });
    try {
      await withProgress(this.#session, progressText, all);
    } finally {
      timer?.cancel();
      release();
    }
  }
}
