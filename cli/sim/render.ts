// Renders Helm charts and kustomizations with the user's `helm` and `kubectl`.

import { existsSync, statSync } from 'node:fs';
import { mkdtemp, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { parse } from 'yaml';
import { KUBERNETES } from '../../gateway/discovery/documents.ts';
import type { InputOptions, Located, Source } from '../../lab/check/input.ts';
import { withField } from '../../lab/check/patch.ts';
import { asReleased } from '../../lab/engine/helm-apply.ts';
import { runTool } from '../../lab/registry/tool.ts';
import { readFileUpToSync } from '../../messaging/system/read-file.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { Manifest } from '../../schemas/manifest.ts';
import { MAX_MANIFEST_BYTES } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { UsageError } from '../errors.ts';
import type { Io } from '../io.ts';
import { callsLookup, copyForUpgrade } from './chart-files.ts';
import type { ChartFlags } from './flags.ts';
import { inTemplate } from './template-lines.ts';

const CHART_FILE = 'Chart.yaml';
const KUSTOMIZATION_FILES = ['kustomization.yaml', 'kustomization.yml', 'Kustomization'];
const ORIGIN = 'config.kubernetes.io/origin';
const KEEP_PATH = 'metadata.annotations[helm.sh/resource-policy]';
const TIMEOUT_MS = 120_000;

type RenderIo = Pick<Io, 'env' | 'sources'>;
type RenderOptions = ChartFlags & {
  readonly namespace?: string;
  /** Also renders charts for an upgrade, to the `same` version or to the `next`. */
  readonly upgrade?: 'same' | 'next';
};

/** The one of `names` that the path is, or that it contains. */
function markerOf(path: string, names: readonly string[]): string | undefined {
  if (path === '-') return undefined;
  return (names.includes(basename(path)) ? [path] : names.map((name) => join(path, name))).find(existsSync);
}

function chartAt(path: string): string | undefined {
  if (path.endsWith('.tgz') && existsSync(path) && statSync(path).isFile()) return path;
  const marker = markerOf(path, [CHART_FILE]);
  return marker && dirname(marker);
}

export const isChart = (path: string): boolean => chartAt(path) !== undefined;
export const isRendered = (path: string): boolean => !!(chartAt(path) ?? markerOf(path, KUSTOMIZATION_FILES));

/** Returns a reader for `paths` that renders charts and kustomizations. Errors: a UsageError, `SETUP`. */
export function renderingSources(
  io: RenderIo,
  paths: readonly string[],
  options: RenderOptions,
): InputOptions['sources'] {
  const flag = (['values', 'set', 'release'] as const).find((name) => options[name] !== undefined);
  if (flag && !paths.some(chartAt))
    throw new UsageError(`--${flag} needs a Helm chart: a directory with a ${CHART_FILE}, or a .tgz file`);
  if (options.values?.includes('-')) throw new UsageError('--values must be a file, not standard input');
  return async (path, recursive) => {
    const [chart, kustomization] = [chartAt(path), markerOf(path, KUSTOMIZATION_FILES)];
    if (chart) return [await renderChart(io, chart, options)];
    if (kustomization) return [await renderKustomization(io, kustomization)];
    const sources = await io.sources(path, recursive);
    const nested = sources.find(({ name }) => [CHART_FILE, ...KUSTOMIZATION_FILES].includes(basename(name)));
    if (nested)
      throw new UsageError(`${nested.name} is not a manifest: to render it, pass ${dirname(nested.name)}`);
    return sources;
  };
}

async function run(
  { env }: RenderIo,
  program: string,
  args: readonly string[],
  path: string,
): Promise<string> {
  try {
    return await runTool(program, args, { env, timeoutMs: TIMEOUT_MS });
  } catch (error) {
    const { cause, message } = error as Error;
    const failure = cause as NodeJS.ErrnoException | undefined;
    // Helm's last lines only suggest --debug.
    const stated = /^Error: .*?(?=\s*Use --debug|$(?!\n.))/ms
      .exec(failure?.message ?? '')?.[0]
      .replace(/\s+/g, ' ');
    if (failure?.code !== 'ENOENT')
      throw new UsageError(
        `cannot render ${path}: ${stated ? `${program} ${args[0]}: ${stated.slice(0, 500)}` : message}`,
      );
    throw new UsageError(
      `cannot render ${path}: ${program} is not on the PATH. Install it, or pass the rendered manifests`,
    );
  }
}

async function renderChart(io: RenderIo, chart: string, options: RenderOptions): Promise<Source> {
  const { values = [], set = [], release = 'release-name', namespace = 'default' } = options;
  const args = [
    `--namespace=${namespace}`,
    `--kube-version=${KUBERNETES.major}.${KUBERNETES.minor}.0`,
    // Without a cluster, Helm knows no kinds, and charts that ask for one fall back to removed API versions.
    ...BUILT_IN.all.map(({ apiVersion, kind }) => `--api-versions=${apiVersion}/${kind}`),
    ...values.map((file) => `--values=${file}`),
    ...set.map((assignment) => `--set=${assignment}`),
  ];
  const render = (flag: string, path: string, subject = chart): Promise<string> =>
    run(io, 'helm', ['template', flag, ...args, '--', release, resolve(path)], subject);
  const text = await render('--include-crds', chart);
  await using copy = options.upgrade && (await copyForUpgrade(chart, options.upgrade === 'next', io.env));
  const warnings: string[] = [];
  const upgradeText =
    copy &&
    (await render('--is-upgrade', copy.path, `${chart} for an upgrade`).catch((error: Error) => {
      // Many charts refuse an upgrade unless they find their current passwords, and nothing is installed yet.
      if (!copy.hasLookup) throw error;
      warnings.push(
        `The upgrade is rendered as an install, since lookup may need a cluster: ${error.message}`,
      );
      return render('--is-upgrade=false', copy.path);
    }));
  const renderUpgrade: Source['renderUpgrade'] = async ({ own, derived }) => {
    await using answered = await copyForUpgrade(chart, options.upgrade === 'next', io.env);
    const objects = [...own.map((one) => asReleased(one, release, namespace)), ...derived];
    const isAnswered = await answered.answerLookups(objects);
    const given = values.filter(existsSync).map((file) => String(readFileUpToSync(file, MAX_MANIFEST_BYTES)));
    return {
      upgradeText: await render('--is-upgrade', answered.path, `${chart} for an upgrade`),
      lookups: isAnswered && ![...given, ...set].some(callsLookup) ? 'answered' : 'unanswered',
    };
  };
  // Helm writes the template's path, which starts with the chart's name, above each document.
  const comments = text.split('\n').flatMap((line, index) => {
    const template = /^# Source: [^/]+\/(.+?)\s*$/.exec(line)?.[1];
    return template ? [{ line: index + 1, file: join(chart, template) }] : [];
  });
  const locate = (manifest: Manifest): Located => {
    const file = comments.findLast(({ line }) => line < manifest.line)?.file ?? chart;
    const template = relative(chart, file);
    // Helm never deletes the definitions in a chart's crds directory.
    const isKept = /^(charts\/[^/]+\/)*crds\//.test(template);
    const value = isKept ? withField(manifest.value, KEEP_PATH, 'keep') : manifest.value;
    const prefix = [...template.matchAll(/charts\/([^/]+)\//g)].map(([, name]) => `${name}.`).join('');
    return inTemplate({ ...manifest, value }, file, prefix);
  };
  const source = { name: `${chart} (rendered)`, text, upgradeText, warnings, locate };
  return copy?.hasLookup ? { ...source, lookups: 'unanswered', renderUpgrade } : source;
}

/** Kustomize names the file of each object only if the top kustomization asks for it, so a temporary one does. */
async function renderKustomization(io: RenderIo, file: string): Promise<Source> {
  const directory = dirname(file);
  const target = await realpath(directory);
  const wrapper = await realpath(await mkdtemp(join(tmpdir(), 'troupe-kustomize-')));
  const kustomize = (path: string): Promise<string> => run(io, 'kubectl', ['kustomize', path], directory);
  const locate = (manifest: Manifest): Manifest => {
    const origin = (manifest.value as KubeObject).metadata?.annotations?.[ORIGIN];
    if (origin === undefined) return inTemplate(manifest, file);
    const { path, configuredIn, repo } = parse(origin) as Record<string, string | undefined>;
    const written = repo ? undefined : (path ?? configuredIn);
    const value = withField(manifest.value, `metadata.annotations[${ORIGIN}]`, undefined);
    const source = written ? join(directory, relative(target, resolve(wrapper, written))) : file;
    return inTemplate({ ...manifest, value }, source);
  };
  try {
    const top = { resources: [relative(wrapper, target)], buildMetadata: ['originAnnotations'] };
    await writeFile(join(wrapper, KUSTOMIZATION_FILES[0]!), JSON.stringify(top));
    // The second attempt gives an error that names only the user's files.
    const text = await kustomize(wrapper).catch(() => kustomize(target));
    return { name: `${directory} (rendered)`, text, locate };
  } finally {
    await rm(wrapper, { recursive: true, force: true });
  }
}
