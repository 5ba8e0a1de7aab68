// The plugins that apply to one kind and operation, and how each phase runs them.
import { asTroupeError } from '../../../messaging/envelope.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { decodeObject } from '../../../schemas/validate.ts';
import type { Admission, AdmissionHost, AdmissionRequest, Operation } from '../definition/admission.ts';
import { WEBHOOK_ORDER } from '../definition/admission.ts';
import { type ActorDefinition, admissionOf } from '../definition/definition.ts';

const WRITES: readonly Operation[] = ['CREATE', 'UPDATE'];

/** The pipeline replaces the object of a request as it proceeds. */
export type PendingRequest = AdmissionRequest & { object: KubeObject };

export function admissionChain(
  definitions: readonly ActorDefinition[],
  plural: string,
  operation: Operation,
): Admission[] {
  const own = definitions.filter(({ kind }) => kind.plural === plural).flatMap(admissionOf);
  const all = definitions.flatMap(admissionOf);
  return [
    ...own.filter(({ kinds }) => !kinds),
    ...all.filter(({ kinds }) => kinds === '*' || kinds?.includes(plural)),
  ]
    .filter(({ operations = WRITES }) => operations.includes(operation))
    .sort((a, b) => (a.order ?? 0) - (b.order ?? 0));
}

/** Runs one phase. It returns a promise only if a plugin does. An exception in a plugin fails the request. */
export function runPhase(
  phase: 'mutate' | 'validate' | 'reserve',
  chain: readonly Admission[],
  request: PendingRequest,
  host: AdmissionHost,
): Promise<void> | undefined {
  const accept = (result: object) => {
    if (phase === 'mutate') request.object = decodeMutated(result, request);
    if (phase === 'reserve')
      request.object = { ...request.object, spec: { ...request.object.spec, ...result } };
  };
  try {
    for (let index = 0; index < chain.length; index += 1) {
      const result = chain[index]![phase]?.(request, host);
      if (result instanceof Promise) {
        return result.then((value) => {
          if (value) accept(value);
          return runPhase(phase, chain.slice(index + 1), request, host);
        }, fail);
      }
      if (result) accept(result);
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

/**
 * Runs the mutating hooks, then the webhooks. If a webhook changed the object, the hooks run again, so that a field
 * which it added, such as a sidecar, gets its defaults.
 */
export async function runMutation(
  chain: readonly Admission[],
  request: PendingRequest,
  host: AdmissionHost,
): Promise<void> {
  const hooks = chain.filter(({ order = 0 }) => order < WEBHOOK_ORDER);
  const mutating = runPhase('mutate', hooks, request, host);
  if (mutating) await mutating;
  const { object } = request;
  const calling = runPhase('mutate', chain.slice(hooks.length), request, host);
  if (calling) await calling;
  if (request.object === object) return;
  const again = { ...request, body: request.object };
  await runPhase('mutate', hooks, again, host);
  request.object = again.object;
}

function fail(error: unknown): never {
  throw asTroupeError(error);
}

/** A host that runs admission. */
export interface PipelineHost extends AdmissionHost {
  readonly registry: AdmissionHost['registry'] & {
    get(plural: string): ActorDefinition | undefined;
    pluginsFor(plural: string, operation: Operation): readonly Admission[];
  };
}
