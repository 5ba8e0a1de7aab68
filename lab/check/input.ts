// Loads the manifests of a check, and remembers the file and line of each field.
import { UsageError } from '../../daemon/usage-error.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import { type Manifest, parseManifests } from '../../schemas/manifest.ts';
import { labelErrors } from '../../schemas/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { withAllocatedMarked } from '../engine/allocated-fields.ts';
import { asCreated } from '../engine/helm-apply.ts';
import { hookEventsOf, isInstalled } from '../engine/hooks.ts';
import { labelOf } from '../engine/objects.ts';
import type { Release } from './application.ts';
import { keysOf } from './created-stubs.ts';
import type { Edit } from './findings.ts';
import { withEdits, withField, withFieldEdits } from './patch.ts';
import { changedKeys, counterpart, inNextVersion, uniqueOf, valuesOf } from './release.ts';
import { stubsFor } from './stubs.ts';

export const LAB_API_VERSION = 'lab.troupe.dev/v1';

/** Marks what the check added. Its value is the label of what is assumed to create the object. */
const STUB_ANNOTATION = 'lab.troupe.dev/stub';

export const creatorLabelOf = ({ metadata }: KubeObject): string | undefined =>
  metadata.annotations?.[STUB_ANNOTATION];
export const isStub = (object: KubeObject): boolean => creatorLabelOf(object) !== undefined;

export interface Located extends Manifest {
  /** The key of the chart's values that the template uses for a field. */
  valuesKeyOf?(path: string): string | undefined;
  readonly lookups?: Source['lookups'];
}

/** A release as a cluster stores it. */
export interface Installed {
  readonly own: readonly KubeObject[];
  /** What controllers created for it. */
  readonly derived: readonly KubeObject[];
}

export interface Source {
  readonly name: string;
  readonly text: string;
  /** For a chart: the text when it is rendered for an upgrade. */
  readonly upgradeText?: string;
  /** For a chart that may call `lookup`: whether every call could see the installed release in `upgradeText`. */
  readonly lookups?: 'answered' | 'unanswered';
  readonly renderUpgrade?: (installed: Installed) => Promise<Pick<Source, 'upgradeText' | 'lookups'>>;
  /** The objects of the release that `upgradeText` was rendered with. */
  readonly found?: readonly KubeObject[];
  readonly warnings?: readonly string[];
  /** For rendered text: points a manifest to the file that it came from. */
  readonly locate?: (manifest: Manifest) => Located;
}

export interface InputOptions {
  /** Files, directories, or `-` for standard input. */
  readonly paths: readonly string[];
  readonly recursive?: boolean;
  /** The subdirectories of the paths that have manifests and are not read. */
  readonly skipped?: readonly string[];
  /** The namespace of objects that have none. */
  readonly namespace?: string;
  /** Reads one of the paths. */
  readonly sources: (path: string, recursive: boolean) => Promise<Source[]>;
  /** The release to upgrade from. */
  readonly previous?: Pick<InputOptions, 'paths' | 'sources'>;
  /** The release is installed with Helm's `--wait`. */
  readonly waits?: boolean;
}

export interface CheckInput {
  readonly objects: readonly KubeObject[];
  readonly release: Release;
  /** Where each object was written, by a label such as `Deployment default/web`. Added objects have no entry. */
  readonly sources: ReadonlyMap<string, Located>;
  readonly previousSources?: ReadonlyMap<string, Located>;
  /** The documents of the lab's own kinds, such as the configuration of the check. */
  readonly labDocuments: readonly Manifest[];
  /** What was added to the manifests or changed in them, as sentences. */
  readonly assumptions: readonly string[];
  readonly warnings: readonly string[];
  readonly skipped: readonly string[];
  /** The text of each source, by its name. */
  readonly texts: ReadonlyMap<string, string>;
  /** Reads the input again, with these texts in place of those of the same name. */
  withTexts(texts: ReadonlyMap<string, string>): CheckInput;
  /** The input if its manifests had the edits. */
  withEdits(edits: readonly Edit[]): CheckInput;
  /** Renders the upgrade again for the charts that call `lookup`. A failure becomes a warning. */
  withLookups(install: () => Promise<Installed>): Promise<CheckInput>;
  /** The previous release as an input of its own. */
  readonly previous?: () => CheckInput;
}

type Parsed = ReturnType<typeof parseSources>;

/** Errors: a UsageError, and those of `parseManifests`. */
export async function loadInput(options: InputOptions): Promise<CheckInput> {
  const parsed = await readManifests(options);
  return inputOf(
    options,
    parsed,
    options.previous && (await readManifests({ ...options, ...options.previous })),
  );
}

function inputOf(options: InputOptions, parsed: Parsed, old?: Parsed): CheckInput {
  const { manifests, upgraded, labDocuments, files } = parsed;
  const warnings = [...parsed.warnings];
  const previous = old?.manifests;
  const sources = sourcesOf(manifests, options, warnings);
  const own = uniqueOf(manifests.map((one) => withNamespace(one, options.namespace)).filter(isInstalled)).map(
    asCreated,
  );
  if (own.length === 0) {
    const hint = options.skipped?.[0] ? `\n${skippedText(options.skipped[0])}` : '';
    throw new UsageError(`no objects to check in ${options.paths.join(', ')}${hint}`);
  }
  const stubs = stubsFor(own);
  const marked = stubs.map(({ object, creator }) =>
    counterpart(own, object) ? object : asStub(object, creator),
  );
  const all = withNamespaces(uniqueOf([...own, ...marked]));
  const objects = all.map((one) => (one.kind === 'Namespace' && !counterpart(own, one) ? asStub(one) : one));
  const side = (list: readonly Manifest[]): KubeObject[] =>
    list
      .map((one) => withNamespace(one, options.namespace))
      .filter((one) => isInstalled(one) || hookEventsOf(one).some((event) => event.endsWith('-rollback')))
      .map((one) => withStubKeys(one, counterpart(marked, one)));
  const installed = side(manifests);
  const next = upgraded ? side(upgraded) : previous ? installed : inNextVersion(installed);
  const found = files.flatMap((file) => file.found ?? []);
  const before = previous ? side(previous) : installed;
  const after = next.map((one) => withAllocatedMarked(one, counterpart(found, one)));
  const release: Release = {
    installed,
    before,
    after,
    origin: previous ? 'given' : upgraded ? 'chart' : 'manifests',
    generated: changedKeys(installed, after),
    reused: after.filter((one) => isReused(one, before, sources.get(labelOf(one)))).map(labelOf),
    isChart: upgraded !== undefined,
    waits: options.waits ?? false,
  };
  const assumptions = [...stubs.map(({ assumption }) => assumption), ...assumptionsOf(parsed, release)];
  const previousSources = previous && sourcesOf(previous, options, []);
  return {
    objects,
    release,
    sources,
    previousSources,
    labDocuments,
    assumptions,
    warnings,
    skipped: options.skipped ?? [],
    texts: new Map(files.map(({ name, text }) => [name, text])),
    withTexts(texts) {
      const changed = files.map((file) => ({ ...file, text: texts.get(file.name) ?? file.text }));
      return inputOf(options, parseSources(changed), old);
    },
    withEdits(edits) {
      const edit = (list: readonly Located[]): Located[] => editedManifests(list, edits, options);
      return inputOf(
        options,
        { ...parsed, manifests: edit(manifests), upgraded: upgraded && edit(upgraded) },
        old,
      );
    },
    async withLookups(install) {
      if (!files.some((file) => file.renderUpgrade)) return this;
      return inputOf(options, parseSources(await renderUpgrades(files, install())), old);
    },
    previous: old && (() => inputOf({ ...options, ...options.previous }, old)),
  };
}

function assumptionsOf({ manifests, files }: Parsed, { installed, origin, isChart }: Release): string[] {
  const has = (state: Source['lookups']): boolean => files.some(({ lookups }) => lookups === state);
  return [
    installed.length < manifests.length && 'The hooks for tests and deletions do not run',
    has('answered') && 'The templates find only the objects of the release with lookup',
    has('unanswered') && 'What the templates read with lookup changes only the values of Secrets',
    origin === 'given' && !isChart && 'The upgrade deletes the objects that the new manifests no longer have',
  ].filter((one) => one !== false);
}

/** A chart whose lookups were not answered is assumed to keep its Secrets. */
function isReused(object: KubeObject, before: readonly KubeObject[], source: Located | undefined): boolean {
  if (object.kind !== 'Secret' || !source?.lookups) return false;
  const [was, is] = [valuesOf(counterpart(before, object)), valuesOf(object)];
  return source.lookups === 'unanswered' || Object.keys(was).every((key) => was[key] === is[key]);
}

/** A chart that fails may only miss an object outside its release, so it keeps its first rendering. */
function renderUpgrades(files: readonly Source[], installing: Promise<Installed>): Promise<Source[]> {
  const render = async (file: Source): Promise<Source> => {
    if (!file.renderUpgrade) return file;
    try {
      const installed = await installing;
      return { ...file, ...(await file.renderUpgrade(installed)), found: installed.own, warnings: [] };
    } catch (error) {
      const warning = `lookup finds nothing in the upgrade: ${(error as Error).message}`;
      return { ...file, warnings: [...(file.warnings ?? []), warning] };
    }
  };
  return Promise.all(files.map(render));
}

function editedManifests(
  manifests: readonly Located[],
  edits: readonly Edit[],
  { namespace }: InputOptions,
): Located[] {
  const objects = manifests.map((one) => withNamespace(one, namespace));
  const additions = edits.filter(
    ({ object, path }) => path === '' && !objects.some((one) => labelOf(one) === object),
  );
  return [
    ...manifests.flatMap((one, index) =>
      withFieldEdits([objects[index]!], edits).map((value) => ({ ...one, value })),
    ),
    ...withEdits([], additions).map((value) => ({ value, file: 'patch', line: 1, lineOf: () => 1 })),
  ];
}

function sourcesOf(
  manifests: readonly Located[],
  { namespace }: InputOptions,
  warnings: string[],
): Map<string, Located> {
  const sources = new Map<string, Located>();
  for (const manifest of manifests.filter(({ value }) => isInstalled(value as KubeObject))) {
    const object = withNamespace(manifest, namespace);
    const label = labelOf(object);
    const earlier = sources.get(label);
    // A chart often has one copy of a hook for each event.
    if (earlier && hookEventsOf(object).length === 0)
      warnings.push(`${manifest.file}:${manifest.line}: ${label} replaces ${earlier.file}:${earlier.line}`);
    sources.set(label, manifest);
  }
  return sources;
}

const asStub = (object: KubeObject, creator?: KubeObject): KubeObject =>
  withField(object, `metadata.annotations[${STUB_ANNOTATION}]`, creator ? labelOf(creator) : '');

function withStubKeys(object: KubeObject, stub: KubeObject | undefined): KubeObject {
  const field = object.kind === 'Secret' ? 'stringData' : 'data';
  const added = stub ? keysOf(stub).filter((key) => !keysOf(object).includes(key)) : [];
  return added.reduce((filled, key) => withField(filled, `${field}[${key}]`, 'stub'), object);
}

/**
 * Separates the lab's own documents, which may share a directory with the manifests. `upgraded` is present if there
 * is a chart that was also rendered for an upgrade.
 */
export async function readManifests({ paths, recursive = false, sources }: InputOptions) {
  const all: Source[] = [];
  for (const path of paths) all.push(...(await sources(path, recursive)));
  return parseSources(all);
}

export function parseSources(all: readonly Source[]) {
  const warnings = all.flatMap((source) => source.warnings ?? []);
  const isLab = ({ value }: Manifest): boolean => (value as KubeObject).apiVersion === LAB_API_VERSION;
  const parsed = all.map((source) => parse(source, (warning) => warnings.push(warning)));
  const upgraded = all.some(({ upgradeText }) => upgradeText !== undefined)
    ? all.flatMap(({ name, upgradeText: text }, index) =>
        text === undefined ? parsed[index]! : parse({ name, text }),
      )
    : undefined;
  return {
    files: all,
    manifests: parsed.flat().filter((one) => !isLab(one)),
    upgraded: upgraded?.filter((one) => !isLab(one)),
    labDocuments: parsed.flat().filter(isLab),
    warnings,
  };
}

function parse({ text, name, locate, lookups }: Source, onWarning?: (warning: string) => void): Located[] {
  return orThrow(parseManifests(text, name, { onWarning })).map((parsed) => {
    const manifest = withName(locate?.(parsed) ?? parsed);
    const { apiVersion, kind, metadata } = (manifest.value ?? {}) as Partial<KubeObject>;
    const required =
      apiVersion === LAB_API_VERSION ? {} : { apiVersion, kind, 'metadata.name': metadata?.name };
    for (const [field, value] of Object.entries(required)) {
      if (typeof value !== 'string')
        throw new UsageError(`${manifest.file}:${manifest.lineOf(field)}: ${field}: must be a string`);
    }
    return lookups ? { ...manifest, lookups } : manifest;
  });
}

/** Hooks often have only a `generateName`. */
function withName(manifest: Located): Located {
  const { name, generateName } = (manifest.value as Partial<KubeObject>).metadata ?? {};
  if (name || typeof generateName !== 'string') return manifest;
  return {
    ...manifest,
    value: withField(manifest.value, 'metadata.name', `${generateName}${manifest.line}`),
  };
}

/** Adds the Namespaces that the manifests use but do not define, since those often exist only in the real cluster. */
export function withNamespaces(objects: readonly KubeObject[]): KubeObject[] {
  const missing = new Set(objects.map(({ metadata }) => metadata.namespace || 'default'));
  missing.delete('default');
  for (const { kind, metadata } of objects) if (kind === 'Namespace') missing.delete(metadata.name);
  // An invalid name is reported for the manifest that uses it.
  const names = [...missing].filter((name) => typeof name === 'string' && labelErrors(name).length === 0);
  return [...objects, ...names.map((name) => ({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } }))];
}

export function withNamespace({ value }: Manifest, fallback = 'default'): KubeObject {
  const object = value as KubeObject;
  const { namespace, ...metadata } = object.metadata;
  if (BUILT_IN.of(object)?.namespaced === false) return { ...object, metadata };
  return { ...object, metadata: { ...metadata, namespace: namespace || fallback } };
}

export function skippedText(path: string): string {
  const advice = /\.(ya?ml|json)$/i.test(path) ? 'write its extension in lower case' : 'add -R';
  return `${path} has manifests that were not read: ${advice}, or pass it as a path`;
}
