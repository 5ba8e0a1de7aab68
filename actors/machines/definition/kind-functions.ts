// How the functions of a kind use the data of its stored actors, which decides whether a deploy must read them. Pure.

import type { AnyStateMachine } from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import { nodesOf } from '../xstate/charts.ts';
import { UNKNOWN } from '../xstate/context-probe.ts';
import type { LifecycleOptions } from './lifecycle-options.ts';

export interface DataUse {
  /** Whether the machine's context function reads the spec (`input`), and the actor's identity (`self`). */
  contextArguments(): { readonly input: boolean; readonly self: boolean };
  /** Equal for releases that derive the same status, expiry and schedules from any record. */
  derivedDigest(): string;
}

interface KindFunctions extends LifecycleOptions<never> {
  readonly machine: AnyStateMachine;
  readonly spec?: unknown;
  readonly status?: unknown;
  readonly contextSchema?: unknown;
}

const BUILT_IN = new Set(
  'return if else typeof in void true false null undefined Object Array String Number Boolean JSON Math'.split(
    ' ',
  ),
);

export function dataUseOf(options: KindFunctions, release: () => string): DataUse {
  let digest: string | undefined;
  return {
    contextArguments: () => contextArguments(options),
    derivedDigest: () => (digest ??= derivedDigest(options, release())),
  };
}

function contextArguments({ machine: { config }, spec }: KindFunctions) {
  const read = new Set<string | symbol>();
  const given = new Proxy(
    { input: {}, self: UNKNOWN, spawn: UNKNOWN },
    { get: (all, name) => read.add(name) && Reflect.get(all, name) },
  );
  try {
    if (typeof config.context === 'function') config.context(given);
  } catch {
    return { input: true, self: true };
  }
  // The input of a kind with a `spec` includes the object.
  return { input: read.has('input'), self: read.has('self') || (read.has('input') && spec !== undefined) };
}

function derivedDigest(options: KindFunctions, release: string): string {
  const { machine, spec, status, expireAfter, schedules } = options;
  const dependsOnEnd = expireAfter?.final !== undefined || schedules !== undefined;
  const types = nodesOf(machine.root).flatMap(({ path, type, parent }) =>
    dependsOnEnd && (type === 'final' || parent?.type === 'parallel') ? [[path, type]] : [],
  );
  const text = (_: string, value: unknown) =>
    typeof value !== 'function' ? value : isSelfContained(String(value)) ? String(value) : release;
  // The last part is constant. Without it, each published digest would change, and a deploy would read all actors.
  const parts = [status, expireAfter, schedules, types, spec !== undefined, false];
  // The former release can store actors that do not fit after the check, and only reading them lists them as stuck.
  if (options.contextSchema) parts.push(release);
  return sha256(JSON.stringify(parts, text)).slice(0, 12);
}

/**
 * True for an arrow function that names only its parameters and built-ins. Any other function can change although its
 * text does not. In doubt it is false, as for a local variable or a comment.
 */
export function isSelfContained(source: string): boolean {
  const [, parameters, body] = /^([\w$]+|\([\w$\s{},:]*\))\s*=>(.*)$/s.exec(source) ?? [];
  if (body === undefined || /[^\s!-~]|\\|\/\//.test(body)) return false;
  const own: string[] = parameters!.match(/[\w$]+(?![\w$]|\s*:)/g) ?? [];
  const names = body
    .replace(/(['"])[\w.-]*\1/g, '0')
    .replace(/[{,]\s*[\w$]+\s*:/g, ' ')
    .replace(/(?<!\.)\.[\w$]+/g, ' ')
    .match(/(?<![\w$])[a-z_$][\w$]*/gi);
  return (names ?? []).every((name) => own.includes(name) || BUILT_IN.has(name));
}
