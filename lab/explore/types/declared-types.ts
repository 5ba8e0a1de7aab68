// The schemas that the TypeScript types of a program give to its kinds.
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import type { DurableKind } from '../../../actors/resources/index.ts';
import { START_MS } from '../../../messaging/memory/index.ts';
import { packageFile } from '../../../messaging/system/package-files.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import type { Schema } from '../values.ts';
import type { Declaration } from './declarations.ts';
import type { Derived } from './type-schema.ts';

const TIMEOUT_MS = 300_000;
const MAX_BYTES = 64 * 2 ** 20;

/** The values of the types that JSON Schema lacks. */
const VALUES = new Map<unknown, Schema>([
  ['Date', { enum: [0, 1, 24, -24].map((hours) => new Date(START_MS + hours * 3_600_000)) }],
  ['bigint', { enum: [1n, 0n, -1n, 2n, 100n] }],
]);

/** By `Kind.type`, or by `Kind` for the input. */
type KindTypes = ReadonlyMap<string, Derived>;

export class DeclaredTypes {
  readonly #declarations: readonly Declaration[];
  readonly #exports: Readonly<Record<string, string>>;
  readonly #kinds = new WeakMap<DurableKind, KindTypes>();

  /** `exports` has the name of the export for each kind that was made of an exported machine. */
  constructor(declarations: readonly Declaration[], exports: Readonly<Record<string, string>> = {}) {
    this.#declarations = declarations;
    this.#exports = exports;
  }

  of(definition: DurableKind): KindTypes {
    if (!this.#kinds.has(definition)) this.#kinds.set(definition, this.#typesOf(definition));
    return this.#kinds.get(definition)!;
  }

  /** Several definitions can have one name, as releases do. A type counts only if those that fit the chart agree. */
  #typesOf({ kind: { kind }, handlers, machine }: DurableKind): KindTypes {
    const exported = this.#exports[kind];
    const named = this.#declarations.filter(
      ({ name, isExport }) => name === (exported ?? kind) && isExport === !!exported,
    );
    const used = [...(handlers?.names ?? machine.events)].filter(
      (type) => type && !type.endsWith('*') && !RESERVED_EVENT.test(type),
    );
    const fitting = named.filter(({ events }) => used.every((type) => events.some(([own]) => own === type)));
    const entries = (fitting.length > 0 ? fitting : named).flatMap(({ events, input }) => [
      ...(input ? [[kind, inputOf(input)] as const] : []),
      ...[...groupBy(events, ([type]) => type)].map(
        ([type, variants]) =>
          [
            `${kind}.${type}`,
            eventOf(
              variants.map(([, one]) => one),
              !!handlers,
            ),
          ] as const,
      ),
    ]);
    const types = [...groupBy(entries, ([name]) => name)].map(([name, all]): [string, Derived] => {
      const [text, other] = new Set(all.map(([, one]) => JSON.stringify(one)));
      if (other) return [name, `several definitions of ${kind} give it different types`];
      return [name, JSON.parse(text!, (_, value) => VALUES.get(value?.type) ?? value)];
    });
    return new Map(types.sort(([left], [right]) => (left < right ? -1 : 1)));
  }
}

function inputOf(input: Derived): Derived {
  if (typeof input === 'string' || (input.anyOf ?? [input]).every(({ type }) => type === 'object'))
    return input;
  return 'the input of a kind must be an object';
}

function eventOf(variants: readonly Derived[], isHandler: boolean): Derived {
  const reason = variants.find((one) => typeof one === 'string');
  if (reason) return reason;
  if (isHandler && !(variants[0] as Schema).properties?.input) return 'its input has no declared type';
  const anyOf = (variants as Schema[]).map(({ properties = {}, required }): Schema => {
    // The runtime adds the other fields of a call.
    const fields = Object.entries(properties).filter(([name]) =>
      isHandler ? name === 'input' : name !== 'type',
    );
    return {
      type: 'object',
      properties: Object.fromEntries(fields),
      required: isHandler ? ['input'] : required,
    };
  });
  return { anyOf: anyOf.sort((left, right) => (JSON.stringify(left) < JSON.stringify(right) ? -1 : 1)) };
}

/** Resolves to the reason if they cannot be read. Errors: the reason of `signal`. */
export async function readDeclarations(file: string, signal?: AbortSignal): Promise<Declaration[] | string> {
  if (!existsSync(file)) return `${file} does not exist`;
  try {
    const args = [packageFile('dist/bin/type-reader.js'), resolve(file)];
    const options = { timeout: TIMEOUT_MS, maxBuffer: MAX_BYTES, signal };
    return JSON.parse((await promisify(execFile)(process.execPath, args, options)).stdout);
  } catch (error) {
    signal?.throwIfAborted();
    const { killed, message } = error as Error & { killed?: boolean };
    return killed ? `the compiler took more than ${TIMEOUT_MS / 60_000} minutes` : message.split('\n')[0]!;
  }
}
