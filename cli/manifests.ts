// Reads the manifests named by `-f` and runs an operation on each. Invalid ones are reported with file and line and
// make the exit code 1; the others are still processed.

import { hasCode, TroupeError } from '../schemas/errors.ts';
import { locatedCauses, type Manifest, parseManifests } from '../schemas/manifest.ts';
import type { KubeObject } from '../schemas/object.ts';
import { orThrow } from '../schemas/or-throw.ts';
import { causesText, errorText, serverErrorText, UsageError, withOneLine } from './errors.ts';
import { printableLine } from './print/printable.ts';
import type { Session } from './session.ts';

export interface FileOptions {
  readonly filename?: string[];
  readonly recursive?: boolean;
}

/**
 * Runs `perform` for every object in the files, in order. Reports each failure and resolves to their number. Rejects
 * immediately if the cluster is unreachable. `what` names the operation in errors, such as `apply` and `applying`.
 */
export async function forEachManifest(
  session: Session,
  options: FileOptions,
  operation: { readonly verb: string; readonly gerund: string },
  perform: (object: KubeObject, manifest: Manifest) => Promise<void>,
): Promise<number> {
  const onWarning = (warning: string) => session.warn(`Warning: ${warning}`);
  let seen = 0;
  let failed = 0;
  for (const path of options.filename ?? []) {
    for (const source of await session.io.sources(path, options.recursive === true)) {
      let manifests: Manifest[];
      try {
        manifests = orThrow(parseManifests(source.text, source.name, { onWarning }));
      } catch (error) {
        seen += 1;
        failed += 1;
        session.warn(`error: ${error instanceof Error ? error.message : String(error)}`);
        continue;
      }
      for (const manifest of manifests) {
        seen += 1;
        try {
          await perform(manifest.value as KubeObject, manifest);
        } catch (error) {
          if (
            session.io.signal.aborted ||
            hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'SETUP', 'UNAUTHORIZED')
          ) {
            throw error;
          }
          failed += 1;
          session.io.stderr.write(`${manifestErrorText(error, manifest, operation.gerund)}\n`);
        }
      }
    }
  }
  if (seen === 0) throw new UsageError(`no objects passed to ${operation.verb}`);
  return failed;
}

/** `The Pod "web" is invalid: web.yaml:7: spec.containers[0].image: Required value`. */
export function manifestErrorText(error: unknown, manifest: Manifest, gerund: string): string {
  if (!(error instanceof TroupeError)) return errorText(error);
  const location = `${manifest.file}:${manifest.line}`;
  const causes = error.details.causes ?? [];
  if (causes.length === 0) {
    if (error.code === 'UNSUPPORTED') return printableLine(unknownKindText(error, manifest));
    return serverErrorText(withOneLine(error), `error when ${gerund} "${location}"`);
  }
  const shown = causesText(locatedCauses(error, manifest));
  if (error.code === 'INVALID') {
    return `The ${error.details.kind} "${printableLine(error.details.name ?? '')}" is invalid: ${shown}`;
  }
  return serverErrorText(new TroupeError(error.code, shown), `error when ${gerund} "${location}"`);
}

function unknownKindText(error: TroupeError, { value, file, line }: Manifest): string {
  const { name = '', namespace = '' } = (value as Partial<KubeObject>).metadata ?? {};
  const subject = `name: "${name}" namespace: "${namespace}" from "${file}:${line}"`;
  return `error: resource mapping not found for ${subject}: ${error.message}`;
}

/** Rejects an object whose namespace differs from `--namespace`. */
export function checkNamespace(session: Session, object: KubeObject): void {
  const expected = session.globals.namespace;
  const given = object.metadata?.namespace;
  if (!expected || !given || expected === given) return;
  throw new UsageError(
    `the namespace from the provided object "${given}" does not match the namespace "${expected}". ` +
      `You must pass '--namespace=${given}' to perform this operation.`,
  );
}
