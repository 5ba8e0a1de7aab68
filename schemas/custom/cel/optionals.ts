// Optional values, and the selection of fields and items, which gives an optional if its operand is one.
import type { CelFunc, CelList, CelValue } from '@bufbuild/cel';
import { charge } from '../budget.ts';
import { libraries } from '../libraries.ts';
import { type CelTime, keyOf } from './equality.ts';
import { func, method, optional } from './opaque.ts';

const ZERO_KEYS = /^(0|0"|false|null|bytes\(\)|google.protobuf.(Duration\(0|Timestamp\(-6213559680{11})\))$/;

function lookUp(container: CelValue, key: CelValue): CelValue | undefined {
  const { isCelList, isCelMap, isCelUint, celType } = libraries().cel;
  if (typeof key === 'string') charge(key.length / 64);
  if (isCelMap(container)) return container.get(key as string);
  const at = isCelUint(key) ? key.value : key;
  if (isCelList(container) && (typeof at === 'bigint' || Number.isInteger(at)))
    return container.get(Number(at));
  // COMPAT(0.2.0): rules could read the protobuf fields of a duration or timestamp.
  if ((key === 'seconds' || key === 'nanos') && /Duration|Timestamp/.test(celType(container).name))
    return BigInt((container as unknown as CelTime).message[key]);
  if (typeof key === 'string' && !isCelList(container)) return undefined;
  throw new Error(`no such overload: ${celType(container).name}[${celType(key).name}]`);
}

function index(container: CelValue, key: CelValue): CelValue {
  if (optional.is(container)) {
    const held = optional.read(container);
    // A null field is absent, as it is for `has`.
    return held === undefined ? container : optional.of(lookUp(held, key) ?? undefined);
  }
  const found = lookUp(container, key);
  if (found !== undefined) return found;
  const problem = libraries().cel.isCelList(container) ? 'index out of bounds' : 'no such key';
  throw new Error(`${problem}: ${typeof key === 'string' ? key : keyOf(key)}`);
}

function has(container: CelValue, field: string): boolean {
  const held = optional.is(container) ? optional.read(container) : container;
  return libraries().cel.isCelMap(held) && held.has(field);
}

function isZero(value: CelValue): boolean {
  const { isCelList, isCelMap } = libraries().cel;
  return isCelList(value) || isCelMap(value) ? value.size === 0 : ZERO_KEYS.test(keyOf(value));
}

function unwrap(list: CelList): CelValue[] {
  charge(list.size * 2);
  return [...list].map((item) => optional.read(item)).filter((item) => item !== undefined);
}

/** These charge for themselves. */
export function optionalFunctions(): CelFunc[] {
  const { listType, CelScalar } = libraries().cel;
  const { DYN, STRING } = CelScalar;
  const LIST = listType(DYN);
  return [
    func('@index', [DYN, DYN], index),
    func('@has', [DYN, STRING], has),
    func('@optional', [DYN], (value: CelValue) => (optional.is(value) ? value : optional.of(value))),
    func('optional.of', [DYN], (value: CelValue) => optional.of(value)),
    func('optional.ofNonZeroValue', [DYN], (value: CelValue) =>
      optional.of(isZero(value) ? undefined : value),
    ),
    func('optional.none', [], () => optional.of(undefined)),
    func('optional.unwrap', [LIST], unwrap),
    method('unwrapOpt', LIST, [], unwrap),
    method('first', LIST, [], (list: CelList) => optional.of(list.get(0))),
    method('last', LIST, [], (list: CelList) => optional.of(list.get(list.size - 1))),
    optional.method('hasValue', [], (held) => held !== undefined),
    optional.method('value', [], (held) => {
      if (held === undefined) throw new Error('optional.none() dereference');
      return held;
    }),
  ];
}
