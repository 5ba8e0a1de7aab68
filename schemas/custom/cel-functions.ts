// The functions of Kubernetes' CEL libraries that rules may call, beside the standard and string functions.

import type { CelFunc, CelList } from '@bufbuild/cel';
import ipaddr from 'ipaddr.js';
import type { Untyped } from '../any.ts';
import { quantity } from '../scalars.ts';
import { libraries } from './libraries.ts';
import { matcherFor } from './pattern.ts';

const itemsOf = (list: CelList): Untyped[] => [...list];

/** Items can be bigints or strings, which Math.min does not take. */
const sorted = (items: Untyped[]) => items.sort((left, right) => (left < right ? -1 : 1));

function contains(list: CelList, part: CelList): boolean {
  const all = new Set(list);
  return itemsOf(part).every((item) => all.has(item));
}

const isIp = (text: string) => ipaddr.IPv4.isValidFourPartDecimal(text) || ipaddr.IPv6.isValid(text);

export function kubernetesFunctions(): CelFunc[] {
  const { celFunc, celMethod, listType, CelScalar } = libraries().cel;
  const { BOOL, DYN, STRING } = CelScalar;
  const LIST = listType(DYN);
  const onList = (name: string, run: (items: Untyped[]) => Untyped) =>
    celMethod(name, LIST, [], DYN, function () {
      return run(itemsOf(this));
    });
  return [
    onList('isSorted', (items) => items.every((item, at) => at === 0 || items[at - 1] <= item)),
    onList('sum', (items) => (items.length === 0 ? 0n : items.reduce((sum, item) => sum + item))),
    onList('min', (items) => sorted(items).reduce((first) => first)),
    onList('max', (items) => sorted(items).reduceRight((last) => last)),
    celFunc('sets.contains', [LIST, LIST], BOOL, contains),
    celFunc(
      'sets.equivalent',
      [LIST, LIST],
      BOOL,
      (left, right) => contains(left, right) && contains(right, left),
    ),
    celFunc('matches', [STRING, STRING], BOOL, (text, pattern) => matcherFor(pattern)(text)),
    celMethod('matches', STRING, [STRING], BOOL, function (pattern) {
      return matcherFor(pattern)(this);
    }),
    celFunc('isIP', [STRING], BOOL, isIp),
    celFunc('isCIDR', [STRING], BOOL, (text) => isIp(text.split('/')[0]!) && ipaddr.isValidCIDR(text)),
    celFunc('isURL', [STRING], BOOL, (text) => text.startsWith('/') || URL.canParse(text)),
    celFunc('isQuantity', [STRING], BOOL, (text) => quantity.is(text)),
  ];
}
