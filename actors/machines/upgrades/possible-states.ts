// The invokes that an upgrade could not match, in any state that replicas of another release can still enter. Pure.

import type { Outline } from '../../../schemas/custom/outline.ts';
import { ROOT } from '../record/stored-machine.ts';
import { type Charts, nodesOf } from '../xstate/charts.ts';
import { activeNodes, invokeKey, isFinalState, timerKey, UpgradeNeeded } from '../xstate/declarations.ts';
import { FormerMachine } from './former-machine.ts';
import { matchInvokes } from './match-invokes.ts';
import { checkMovedBetween } from './moved-between.ts';
import { outlineOf, outlinesOf } from './outline.ts';
import { isWithin, pathOf } from './state-graph.ts';

/** `paths` has the states of the other release. Parallel regions are assumed to be in their initial states. */
export function unmatchedInvokes(outline: Outline, paths: readonly string[], charts: Charts): string[] {
  const chart = charts.root;
  const { root } = chart.machine;
  const [{ invokes, timers = [] }, own] = [outline[0]!, outlineOf(charts, chart)];
  const wasLeaf = (path: string) =>
    paths.includes(path) && !paths.some((one) => one !== path && isWithin(one, path));
  const problems = nodesOf(root).flatMap((node) => {
    const value = node.path.reduceRight<unknown>((inner, key) => (inner ? { [key]: inner } : key), undefined);
    if (node.type === 'history' || !wasLeaf(pathOf(node)) || isFinalState(root, value)) return [];
    const nodes = activeNodes(root, value);
    const active = nodes.map(pathOf).filter((path) => paths.includes(path));
    const declared = [
      ...invokes.flatMap(({ id, state }) => (active.includes(state!) ? invokeKey(ROOT, id) : [])),
      ...timers.flatMap(({ id, state }) => (active.includes(state!) ? timerKey(ROOT, id) : [])),
    ];
    const renamings = { states: { [ROOT]: Object.fromEntries(active.map((path) => [path, path])) } };
    const former = new FormerMachine({
      ref: ROOT,
      value,
      nodes,
      declared,
      renamings,
      candidates: [[outline, 0]],
    });
    try {
      const [comparison, formerInvokes] = [{ former, outline: own, nodes }, former.invokes(() => undefined)];
      const pairs = matchInvokes(formerInvokes, chart, comparison);
      const machines = new Map([[ROOT, { ...comparison, invokes: pairs, formerInvokes }]]);
      checkMovedBetween({ machines, actors: {}, outline: outlinesOf(charts) });
      return [];
    } catch (error) {
      if (error instanceof UpgradeNeeded) return error.message;
      throw error;
    }
  });
  return [...new Set(problems)];
}
