// Loads the manifests of a check, and remembers the file and line of each field.
import { UsageError } from '../../daemon/usage-error.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import { type Manifest, parseManifests } from '../../schemas/manifest.ts';
import { labelErrors } from '../../schemas/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { hookEventsOf, isInstalled } from '../engine/hooks.ts';
import { labelOf } from '../engine/objects.ts';
import { withField } from './patch.ts';
import { stubsFor } from './stubs.ts';

export const LAB_API_VERSION = 'lab.troupe.dev/v1';

export interface Source {
  readonly name: string;
  readonly text: string;
  /** For rendered text: points a manifest to the file that it came from. */
  readonly locate?: (manifest: Manifest) => Manifest;
}

export interface InputOptions {
  /** Files, directories, or `-` for standard input. */
  readonly paths: readonly string[];
  readonly recursive?: boolean;
  /** The namespace of objects that have none. */
  readonly namespace?: string;
  /** Reads one of the paths. */
  readonly sources: (path: string, recursive: boolean) => Promise<Source[]>;
}

export interface CheckInput {
  readonly objects: readonly KubeObject[];
  /** Where each object was written, by a label such as `Deployment default/web`. Added objects have no entry. */
  readonly sources: ReadonlyMap<string, Manifest>;
  /** The documents of the lab's own kinds, such as the configuration of the check. */
  readonly labDocuments: readonly Manifest[];
  /** What was added to the manifests or changed in them, as sentences. */
  readonly assumptions: readonly string[];
  readonly warnings: readonly string[];
}

/** Errors: a UsageError, and those of `parseManifests`. */
export async function loadInput(options: InputOptions): Promise<CheckInput> {
  const { manifests, labDocuments, warnings } = await readManifests(options);
  const objects = new Map<string, KubeObject>();
  const sources = new Map<string, Manifest>();
  const installed = manifests.filter(({ value }) => isInstalled(value as KubeObject));
  for (const manifest of installed) {
    const object = withNamespace(manifest, options.namespace);
    const label = labelOf(object);
    const earlier = sources.get(label);
    // A chart often has one copy of a hook for each event.
    if (earlier && hookEventsOf(object).length === 0)
      warnings.push(`${manifest.file}:${manifest.line}: ${label} replaces ${earlier.file}:${earlier.line}`);
    objects.set(label, object);
    sources.set(label, manifest);
  }
  if (objects.size === 0) throw new UsageError(`no objects to check in ${options.paths.join(', ')}`);
  const stubs = stubsFor([...objects.values()]);
  const assumptions = [
    ...stubs.map(({ assumption }) => assumption),
    ...(installed.length < manifests.length
      ? ['The hooks for tests, rollbacks and deletions do not run']
      : []),
  ];
  const all = withNamespaces([...objects.values(), ...stubs.map(({ object }) => object)]);
  return { objects: all, sources, labDocuments, assumptions, warnings };
}

/** Separates the lab's own documents, which may share a directory with the manifests. */
export async function readManifests({ paths, recursive = false, sources }: InputOptions) {
  const manifests: Manifest[] = [];
  const labDocuments: Manifest[] = [];
  const warnings: string[] = [];
  const onWarning = (warning: string): void => void warnings.push(warning);
  for (const path of paths) {
    for (const { text, name, locate } of await sources(path, recursive)) {
      for (const parsed of orThrow(parseManifests(text, name, { onWarning }))) {
        const manifest = withName(locate?.(parsed) ?? parsed);
        const { apiVersion, kind, metadata } = (manifest.value ?? {}) as Partial<KubeObject>;
        if (apiVersion === LAB_API_VERSION) {
          labDocuments.push(manifest);
          continue;
        }
        for (const [field, value] of Object.entries({ apiVersion, kind, 'metadata.name': metadata?.name })) {
          if (typeof value !== 'string')
            throw new UsageError(`${manifest.file}:${manifest.lineOf(field)}: ${field}: must be a string`);
        }
        manifests.push(manifest);
      }
    }
  }
  return { manifests, labDocuments, warnings };
}

/** Hooks often have only a `generateName`. */
function withName(manifest: Manifest): Manifest {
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
