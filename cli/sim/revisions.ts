// Resolves the two sides of `troupe sim check --from`. A side that names a git revision is checked out into a temporary
// directory, without touching the user's work tree or index.
import { existsSync, statSync } from 'node:fs';
import { cp, mkdtemp, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import type { InputOptions, Source } from '../../lab/check/input.ts';
import { skippedText } from '../../lab/check/input.ts';
import { runTool } from '../../lab/registry/tool.ts';
import { UsageError } from '../errors.ts';
import type { Io } from '../io.ts';
import type { ChartFlags } from './flags.ts';
import { isChart, renderingSources } from './render.ts';
import { skippedNames } from './skipped-manifests.ts';

const TIMEOUT_MS = 120_000;
const SHALLOW_HINT =
  'This is a shallow clone. Get earlier commits and tags with "git fetch --unshallow --tags", ' +
  'or origin/BRANCH with "git fetch origin +BRANCH:refs/remotes/origin/BRANCH".';

type RevisionIo = Pick<Io, 'env' | 'sources'>;
type Side = Pick<InputOptions, 'paths' | 'sources' | 'skipped'>;

interface SideFlags extends ChartFlags {
  readonly namespace?: string;
  readonly recursive?: boolean;
  readonly from?: string[];
  readonly fromValues?: string[];
  readonly fromSet?: string[];
}

/** A path in the work tree or, with `revision`, in that commit. */
interface Place {
  readonly path: string;
  readonly revision?: string;
}

export class Revisions implements AsyncDisposable {
  readonly #io: RevisionIo;
  /** By repository and revision. */
  readonly #checkouts = new Map<string, string>();

  constructor(io: RevisionIo) {
    this.#io = io;
  }

  /** Errors: a UsageError. */
  async sidesOf(words: readonly string[], flags: SideFlags): Promise<Side & Pick<InputOptions, 'previous'>> {
    const { fromValues, fromSet } = flags;
    const from = flags.from ?? ((fromValues ?? fromSet) && words);
    if (!from) return this.#side(placesOf(words, []), { ...flags, upgrade: 'next' });
    if (words.includes('-') && from.includes('-'))
      throw new UsageError('only one side can be standard input');
    const [next, old] = [placesOf(words, from), placesOf(from, words)];
    const hasChart = async (places: readonly Place[]): Promise<boolean> =>
      (await Promise.all(places.map((place) => this.#locate(place)))).some(isChart);
    const { namespace, release, recursive } = flags;
    const own = (fromValues ?? fromSet) && { values: fromValues ?? flags.values, set: fromSet ?? flags.set };
    const [isOldChart, isNewChart] = [await hasChart(old), await hasChart(next)];
    if (own && !isOldChart)
      throw new UsageError('--from-values and --from-set need a Helm chart to upgrade from');
    const previous = await this.#side(
      old,
      isOldChart ? { namespace, release, recursive, ...(own ?? flags) } : { namespace, recursive },
    );
    const chartFlags = isNewChart || !isOldChart ? flags : { namespace, recursive };
    const side = await this.#side(next, { ...chartFlags, upgrade: 'same' });
    return {
      ...side,
      previous,
      skipped: [...new Set([side, previous].flatMap(({ skipped = [] }) => skipped))],
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const directory of this.#checkouts.values()) await rm(directory, { recursive: true, force: true });
  }

  /** Values files are those of the revision, if it has them. */
  async #side(
    places: readonly Place[],
    options: Parameters<typeof renderingSources>[2] & Pick<SideFlags, 'recursive'>,
  ): Promise<Side> {
    const paths: string[] = [];
    for (const place of places) paths.push(await this.#locate(place));
    const { revision } = places.find((place) => place.revision) ?? {};
    const values: string[] = [];
    for (const path of options.values ?? [])
      values.push(await this.#locate({ path, revision }).catch(() => path));
    const read = renderingSources(this.#io, paths, { ...options, values: options.values && values });
    const skipped: string[][] = [];
    for (const [at, path] of paths.entries()) {
      const names = await skippedNames(path, paths, options.recursive);
      skipped.push(names.map((name) => join(places[at]!.path, name)));
    }
    const sources: Side['sources'] = async (path, recursive) => {
      const place = places[paths.indexOf(path)]!;
      const rename = (text: string): string => text.replaceAll(path, `${place.revision}:${place.path}`);
      const [unread] = skipped[paths.indexOf(path)]!;
      const all = await read(path, recursive).catch((error: Error) => {
        if (!place.revision && !unread) throw error;
        const hint = unread ? `\n${skippedText(unread)}` : '';
        throw new UsageError((place.revision ? rename(error.message) : error.message) + hint);
      });
      if (!place.revision) return all;
      const named = (file: string): string => `${place.revision}:${join(place.path, relative(path, file))}`;
      return all.map(
        ({ locate, ...source }): Source => ({
          ...source,
          name: named(source.name),
          locate:
            locate &&
            ((manifest) => {
              const found = locate(manifest);
              return { ...found, file: named(found.file) };
            }),
        }),
      );
    };
    return { paths, sources, skipped: skipped.flat() };
  }

  async #locate({ path, revision }: Place): Promise<string> {
    if (!revision) return path;
    let directory = resolve(path);
    while (!existsSync(directory) || !statSync(directory).isDirectory()) directory = dirname(directory);
    const git = (args: readonly string[], env = this.#io.env, cwd = directory): Promise<string> =>
      runTool('git', args, { directory: cwd, env, timeoutMs: TIMEOUT_MS }).then((text) => text.trim());
    const [top, commit] = await Promise.all([
      git(['rev-parse', '--show-toplevel']),
      git(['rev-parse', '--verify', '--end-of-options', `${revision}^{commit}`]),
    ]).catch(async (error: Error) => {
      const isShallow = (await git(['rev-parse', '--is-shallow-repository']).catch(() => '')) === 'true';
      const hint = isShallow ? `\n${SHALLOW_HINT}` : '';
      throw new UsageError(`"${revision}" is neither a path nor a git revision: ${error.message}${hint}`);
    });
    if (!this.#checkouts.has(`${top} ${commit}`)) {
      const root = await mkdtemp(join(tmpdir(), 'troupe-revision-'));
      this.#checkouts.set(`${top} ${commit}`, root);
      const env = { ...this.#io.env, GIT_INDEX_FILE: join(root, 'index') };
      await git(['read-tree', commit], env, top);
      await git(['checkout-index', '--all', `--prefix=${root}/tree/`], env, top);
    }
    const real = join(await realpath(directory), relative(directory, resolve(path)));
    const copy = join(this.#checkouts.get(`${top} ${commit}`)!, 'tree', relative(top, real));
    if (!existsSync(copy)) throw new UsageError(`${path} does not exist in revision ${revision}`);
    // A chart's dependencies are usually not committed.
    if (
      isChart(copy) &&
      existsSync(join(path, 'charts')) &&
      !existsSync(join(copy, 'charts')) &&
      existsSync(join(copy, 'Chart.lock'))
    )
      await cp(join(path, 'charts'), join(copy, 'charts'), { recursive: true });
    return copy;
  }
}

const isPath = (word: string): boolean => word === '-' || existsSync(word);

/** A word that is no path is `REVISION:PATH`, or a revision of the paths of the other side. */
function placesOf(words: readonly string[], others: readonly string[]): Place[] {
  return words.flatMap((word): Place[] => {
    const [, revision, path] = /^([^:]+):(.+)$/.exec(word) ?? [];
    if (isPath(word)) return [{ path: word }];
    if (revision && !path!.startsWith('//')) return [{ revision, path: path! }];
    const paths = others.flatMap((other) =>
      existsSync(other) ? other : (/^[^:]+:(.+)$/.exec(other)?.[1] ?? []),
    );
    return paths.length > 0 ? paths.map((one) => ({ revision: word, path: one })) : [{ path: word }];
  });
}
