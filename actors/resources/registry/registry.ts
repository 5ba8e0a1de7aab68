// The kinds that a host knows. The catalog, the dispatcher and the NATS API read it, and kinds can be added and
// removed while the host runs.
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Runtime } from '../../runtime/index.ts';
import { admissionChain, type PipelineHost } from '../admission/chain.ts';
import type { Admission, Operation } from '../definition/admission.ts';
import type { ActorDefinition, VerbHost } from '../definition/definition.ts';

export class Registry {
  /** The first kind whose objects are namespaces. Without one, a namespace needs no object. */
  namespaceKind: Kind | undefined;
  private readonly definitions = new Map<string, ActorDefinition>();
  private listed: readonly ActorDefinition[] | undefined;
  private readonly chains = new Map<string, readonly Admission[]>();
  private readonly listeners = new Set<(plural: string) => void>();

  /** Errors: `CONFLICT` when two different kinds have the same plural. */
  constructor(definitions: readonly ActorDefinition[]) {
    for (const definition of definitions) this.set(definition);
  }

  /** The same array until a kind changes. */
  get all(): readonly ActorDefinition[] {
    this.listed ??= [...this.definitions.values()];
    return this.listed;
  }

  get(plural: string): ActorDefinition | undefined {
    return this.definitions.get(plural);
  }

  /** The definition for an object or an owner reference. */
  ofType({ apiVersion, kind }: Pick<KubeObject, 'apiVersion' | 'kind'>): ActorDefinition | undefined {
    for (const definition of this.definitions.values()) {
      if (definition.kind.kind === kind && definition.kind.apiVersion === apiVersion) return definition;
    }
    return undefined;
  }

  /** The admission plugins of all kinds that apply to an operation on one kind, in order. */
  pluginsFor(plural: string, operation: Operation): readonly Admission[] {
    const key = `${operation} ${plural}`;
    if (!this.chains.has(key)) this.chains.set(key, admissionChain(this.all, plural, operation));
    return this.chains.get(key)!;
  }

  /** Adds a kind or replaces its definition. Errors: `CONFLICT` when another kind has its plural. */
  set(definition: ActorDefinition): void {
    const { plural, kind } = definition.kind;
    const other = this.definitions.get(plural)?.kind.kind ?? kind;
    if (other !== kind) {
      throw new TroupeError('CONFLICT', `the kinds ${other} and ${kind} both have the plural "${plural}"`);
    }
    if (definition.kind.isNamespace) this.namespaceKind ??= definition.kind;
    this.definitions.set(plural, definition);
    this.listed = undefined;
    this.chains.clear();
    for (const listener of this.listeners) listener(plural);
  }

  delete(plural: string): void {
    this.listed = undefined;
    this.chains.clear();
    if (this.definitions.delete(plural)) for (const listener of this.listeners) listener(plural);
  }

  /** Calls `listener` after a kind is added, replaced or removed. Returns a function that unsubscribes. */
  onChange(listener: (plural: string) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }
}

/** A host that admits and serves the kinds of its registry. */
export type ResourceHost = VerbHost &
  PipelineHost &
  Pick<Runtime, 'facts' | 'acks' | 'peers' | 'nextId'> & { readonly registry: Registry };
