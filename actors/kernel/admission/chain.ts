// The plugins that apply to one kind and operation, and how each phase runs them.
import { asTroupeError } from '../../../messaging/envelope.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { decodeObject } from '../../../schemas/validate.ts';
import { specAdmissionPlugin } from '../registry/admission.ts';
import type { ActorDefinition } from '../registry/definition.ts';
import type { AdmissionHost, AdmissionPlugin, AdmissionRequest, Operation } from './plugin.ts';
import { WEBHOOK_ORDER } from './plugin.ts';

const WRITES: readonly Operation[] = ['CREATE', 'UPDATE'];

/** The pipeline replaces the object of a request as it proceeds. */
export type PendingRequest = AdmissionRequest & { object: KubeObject };

export function admissionChain(
  definitions: readonly ActorDefinition[],
  plural: string,
  operation: Operation,
): AdmissionPlugin[] {
  return definitions
    .flatMap(({ kind, admission, plugins = [] }) =>
      admission ? [specAdmissionPlugin(kind, admission), ...plugins] : plugins,
    )
    .filter(
      ({ kinds, operations = WRITES }) => operations.includes(operation) && (kinds?.includes(plural) ?? true),
    )
    .sort((a, b) => (a.order ?? 0) - (b.order ?? 0));
}

/** Runs one phase. It returns a promise only if a plugin does. An exception in a plugin fails the request. */
export function runPhase(
  phase: 'mutate' | 'validate' | 'reserve',
  chain: readonly AdmissionPlugin[],
  request: PendingRequest,
  host: AdmissionHost,
): Promise<void> | undefined {
  const accept = (result: unknown) => {
    if (phase === 'mutate' && result) request.object = decodeMutated(result, request);
  };
  try {
    for (let index = 0; index < chain.length; index += 1) {
      const result = chain[index]![phase]?.(request, host);
      if (result instanceof Promise) {
        return result.then((value) => {
          accept(value);
          return runPhase(phase, chain.slice(index + 1), request, host);
        }, fail);
      }
      accept(result);
    }
    return undefined;
  } catch (error) {
    return fail(error);
  }
}

/** Decodes a mutated object. The body of an action, such as a Scale, is checked by its verb instead. */
export function decodeMutated(value: unknown, { kind, object }: AdmissionRequest): KubeObject {
  return object.kind === kind.kind
    ? orThrow(decodeObject(value, { strict: false, kind })).object
    : (value as KubeObject);
}

/** Reruns the built-in plugins, so that fields added by webhooks, such as a sidecar, get their defaults. */
export async function mutateAgain(
  chain: readonly AdmissionPlugin[],
  request: PendingRequest,
  host: AdmissionHost,
): Promise<void> {
  const again = { ...request, body: request.object };
  await runPhase(
    'mutate',
    chain.filter(({ order = 0 }) => order < WEBHOOK_ORDER),
    again,
    host,
  );
  request.object = again.object;
}

function fail(error: unknown): never {
  throw asTroupeError(error);
}
