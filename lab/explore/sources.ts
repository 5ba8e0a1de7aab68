// Where the values of a kind without schemas come from: the file of samples, or else the TypeScript types.
import type { DurableKind } from '../../actors/resources/index.ts';
import { orElse } from '../../schemas/errors.ts';
import { refuse } from '../../schemas/options.ts';
import type { ExploreOptions } from './options.ts';
import { readSamples, type Samples } from './samples-file.ts';
import { DeclaredTypes, readDeclarations } from './types/declared-types.ts';
import type { Schema } from './values.ts';

/** A name is `Kind.type` for an event, or `Kind` for an input. */
export class ValueSources {
  samples: Samples = new Map();
  /** The names whose values were drawn from their types. */
  readonly drawn = new Set<string>();
  readonly #options: ExploreOptions;
  readonly #file: string | undefined;
  /** A string is the reason why they could not be read. */
  #types: DeclaredTypes | string | undefined;

  /** `caller` is the file that has called `explore`. */
  constructor(options: ExploreOptions, caller: string | undefined) {
    this.#options = options;
    this.#file = options.types ?? options.module?.file ?? caller;
  }

  /** The command has made the kinds, of the machines that a module exports. */
  get hasPlainMachines(): boolean {
    return this.#options.module?.machines !== undefined;
  }

  /** Errors: `BAD_REQUEST`. */
  async open(): Promise<void> {
    const { samples, types } = this.#options;
    if (samples) this.samples = await readSamples(samples);
    if (types || this.hasPlainMachines) await this.readTypes();
    if (types && typeof this.#types === 'string') refuse('options.types', this.#types);
  }

  /** Resolves to false if they were read before. */
  async readTypes(): Promise<boolean> {
    if (this.#types) return false;
    const { signal, module } = this.#options;
    const found = this.#file
      ? await readDeclarations(this.#file, signal)
      : 'name their file in the option types';
    this.#types = typeof found === 'string' ? found : new DeclaredTypes(found, module?.machines);
    return true;
  }

  /** The names of this kind that have samples or a type. */
  namesOf(definition: DurableKind): string[] {
    const typed = typeof this.#types === 'object' ? this.#types.of(definition).keys() : [];
    return [...this.samples.keys(), ...typed].filter((name) => name.split('.')[0] === definition.kind.kind);
  }

  /** The schema of the type, or why there is none. */
  typeOf(definition: DurableKind, name: string): Schema | string {
    if (typeof this.#types !== 'object') return `${this.#types}`;
    return this.#types.of(definition).get(name) ?? `none is declared in ${this.#file} or its imports`;
  }

  schemaOf(definition: DurableKind, name: string): Schema | undefined {
    const type = this.#types && this.typeOf(definition, name);
    return typeof type === 'object' ? type : undefined;
  }

  /** True if clients create the actors with an input from here. The function `createOnMessage` takes precedence. */
  hasInput(definition: DurableKind): boolean {
    const { kind, isPlain, initialSpec } = definition;
    if (this.samples.has(kind.kind)) return true;
    if (!isPlain || !this.schemaOf(definition, kind.kind)) return false;
    return orElse(
      false,
      () =>
        Object.keys(initialSpec?.({ plural: kind.plural, namespace: 'default', name: 'a' }) ?? {}).length ===
        0,
    );
  }
}
