// Reads the manifests and the scenario of a run, and adds file and line to errors that the run finds in them.

import { dirname, resolve } from 'node:path';
import { readStepFile } from '../../daemon/manifest-files.ts';
import { readManifests, withNamespace, withNamespaces } from '../../lab/check/input.ts';
import { stubsFor } from '../../lab/check/stubs.ts';
import { isInstalled } from '../../lab/engine/hooks.ts';
import type { RunProblem } from '../../lab/engine/result.ts';
import type { Fork } from '../../lab/fork/fork.ts';
import { defaultScenario, parseScenarioFile } from '../../lab/scenarios/parse.ts';
import type { Scenario, WorldName } from '../../lab/scenarios/scenario.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import { locate, type Manifest } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { UsageError } from '../errors.ts';
import { checkNamespace } from '../manifests.ts';
import type { Session } from '../session.ts';
import { profileFlag, type RunFlags } from './flags.ts';
import { isRendered, renderingSources } from './render.ts';

/** The fields with which a step names one of the user's kinds or releases. */
const MODULE_FIELD = /\]\.(kind|release)$/;
const MODULE_HINT = 'If your code defines it, pass the file that exports it with --module.';

type InputFlags = RunFlags & { readonly stubs?: boolean; readonly world?: WorldName };

export interface Inputs {
  readonly objects: readonly KubeObject[];
  readonly scenario: Scenario;
  readonly gaps: readonly RunProblem[];
  readonly warnings: readonly string[];
  /** Adds the file and line to an error, for display to the user. */
  explain(error: unknown): unknown;
}

/** Converts a TroupeError to `SETUP`, so that it is not printed as "Error from server": no server is involved. */
export function localError(error: unknown): unknown {
  return error instanceof TroupeError ? new TroupeError('SETUP', error.message, { cause: error }) : error;
}

const identity = ({ kind, metadata }: KubeObject): string =>
  `${kind}/${metadata?.namespace ?? 'default'}/${metadata?.name}`;

/**
 * Reads the scenario and the manifests. A manifest replaces the object of the same name that was copied from a cluster.
 * With `stubs`, a chart or kustomization gets the stubs of a check, which only the simulation can serve.
 */
export async function readInputs(session: Session, flags: InputFlags, fork?: Fork): Promise<Inputs> {
  try {
    const { scenario, document, warnings: ofScenario = [] } = await readScenario(session, flags, fork);
    const { filename: paths = [], recursive } = flags;
    const { namespace } = session.globals;
    const sources = renderingSources(session.io, paths, { ...flags, namespace });
    const { labDocuments, ...read } = await readManifests({ paths, recursive, sources });
    const hasRendered = paths.some(isRendered);
    const manifests = read.manifests.filter(({ value }) => !hasRendered || isInstalled(value as KubeObject));
    // Modules and forks define kinds that the manifests do not show.
    const stubs =
      flags.stubs && hasRendered && !flags.module && !fork
        ? stubsFor(manifests.map((manifest) => withNamespace(manifest, namespace)))
        : [];
    const unused = labDocuments.filter(
      ({ value }) => (value as KubeObject).kind === 'Scenario' && !flags.scenario,
    );
    const warnings = [
      ...(fork?.warnings ?? []),
      ...ofScenario,
      ...read.warnings,
      ...stubs.map(({ assumption }) => `Assumed: ${assumption}`),
    ];
    const gaps = unused.map(({ file }) => ({
      type: 'unused-scenario',
      name: `unused-scenario:${file}`,
      message: `${file} is not used: pass it with --scenario`,
    }));
    const given = manifests.map(({ value }) => inNamespace(session, value as KubeObject));
    const replaced = new Set(given.map(identity));
    const forked = fork?.objects.filter((object) => !replaced.has(identity(object))) ?? [];
    const objects = withNamespaces([...forked, ...given, ...stubs.map(({ object }) => object)]);
    if (objects.length === 0) throw new UsageError('no objects to test: pass manifests with -f');
    const explain = (error: unknown): unknown => {
      if (!(error instanceof TroupeError)) return error;
      const { objectIndex: index, causes } = error.details;
      const source = typeof index === 'number' ? manifests[index - forked.length] : causes && document;
      const located = source ? locate(error, source) : error;
      const object = typeof index === 'number' ? objects[index] : undefined;
      const needsModule = object
        ? error.code === 'UNSUPPORTED' && !BUILT_IN.of(object)
        : error.details.isUnknownKind || causes?.some(({ field }) => MODULE_FIELD.test(field));
      const hint = needsModule ? `\n${MODULE_HINT}` : '';
      return new TroupeError('SETUP', located.message + hint, { cause: located });
    };
    const { accept } = flags;
    return { objects, scenario: { ...scenario, ...(accept && { accept }) }, gaps, warnings, explain };
  } catch (error) {
    throw localError(error);
  }
}

async function readScenario(
  { io }: Session,
  flags: InputFlags,
  fork?: Fork,
): Promise<{ scenario: Scenario; document?: Manifest; warnings?: readonly string[] }> {
  const path = flags.scenario;
  const options = { nodes: fork?.nodes, profile: profileFlag(flags) };
  // A fork's objects run on Troupe.
  const defaultProfile = fork && 'troupe';
  if (path === undefined)
    return { scenario: defaultScenario({ ...options, profile: options.profile ?? defaultProfile }) };
  const [source, ...others] = await io.sources(path, false);
  if (!source || others.length > 0)
    throw new UsageError(`--scenario must be a file, but "${path}" is a directory`);
  const { text, name } = source;
  const readFile = (file: string): string => readStepFile(resolve(dirname(name), file), file);
  return parseScenarioFile(text, name, { readFile, ...options, defaultProfile }, flags.world ?? 'simulation');
}

function inNamespace(session: Session, object: KubeObject): KubeObject {
  const { namespace } = session.globals;
  checkNamespace(session, object);
  if (!namespace || BUILT_IN.of(object)?.namespaced === false) return object;
  return { ...object, metadata: { ...object.metadata, namespace } };
}
