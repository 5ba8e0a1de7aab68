// Parses the labels and taints with which a node registers. Invalid input throws an Error that describes it.
import { isAllowedNodeLabel } from '../../../actors/access/node-authorizer/own-node.ts';
import { MANAGED_TAINT_KEYS } from '../../../actors/node/taints.ts';
import { labelValueErrors, qualifiedNameErrors } from '../../../schemas/names.ts';
import type { Taint } from '../../../schemas/pod/affinity.ts';
import { parseTaint } from './taint-text.ts';
import { fail } from './values.ts';

export function withLabels(earlier: Readonly<Record<string, string>>, text: string): Record<string, string> {
  const labels = new Map(Object.entries(earlier));
  for (const item of itemsOf(text)) {
    const [, key, value = ''] = /^([^=]*)=(.*)$/s.exec(item) ?? [];
    if (key === undefined) fail('expected key=value');
    if ((labels.get(key) ?? value) !== value) fail(`the key "${key}" is set twice`);
    const errors = [...qualifiedNameErrors(key), ...labelValueErrors(value)];
    if (errors.length > 0) fail(errors.join('; '));
    if (!isAllowedNodeLabel(key)) fail('a node may not set this label on itself: use "troupe label nodes"');
    labels.set(key, value);
  }
  return Object.fromEntries(labels);
}

export function withTaints(earlier: readonly Taint[], text: string): Taint[] {
  const taints = [...earlier];
  for (const item of itemsOf(text)) {
    if (!/:\w+$/.test(item)) fail('expected key=value:effect or key:effect');
    const { key, value, effect } = parseTaint(item);
    if (MANAGED_TAINT_KEYS.has(key)) fail("this taint is derived from the node's state");
    if (taints.some((taint) => taint.key === key && taint.effect === effect))
      fail('taints must be unique by key and effect');
    taints.push({ key, effect: effect as Taint['effect'], ...(value !== '' && { value }) });
  }
  return taints;
}

/** As in kubelet, one argument can have several items, separated by commas. */
function itemsOf(text: string): string[] {
  return text.split(',').map((item) => item.trim());
}
