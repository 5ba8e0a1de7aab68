// Random changes to a chart's tree. Each applies to any state, and they are combined freely.
import { type Dice, type Node, nodesIn, parentOf, pathsOf } from './chart.ts';

interface Place {
  dice: Dice;
  root: Node;
  node: Node;
  parent: Node | undefined;
  /** By the uid of a removed state, the one in which its actors continue. */
  heirs: Map<number, number>;
}

const take = <T>(dice: Dice, list: T[]): T[] => list.splice(list.indexOf(dice.pick(list)), 1);
const editable = (root: Node) => nodesIn(root).filter(({ type }) => type !== 'final');

function moveOne(dice: Dice, from: Node, to: Node): void {
  if (dice.chance(0.6)) to.works.splice(dice.pick([0, 9]), 0, ...take(dice, from.works));
  else
    for (const timer of take(dice, from.timers)) {
      if (to.timers.some(({ delay }) => delay === timer.delay)) timer.delay = dice.delay(to);
      to.timers.push(timer);
    }
}

const EDITS: Record<string, (place: Place) => unknown> = {
  move: ({ dice, root, node, parent }) =>
    moveOne(dice, node, parent && dice.chance(0.5) ? parent : dice.pick(editable(root))),
  wrap({ dice, node, parent }) {
    if (parent) parent.children[parent.children.indexOf(node)] = dice.empty({ children: [node] });
  },
  split({ dice, node, parent }) {
    const steps = [dice.empty({ always: dice.pick([undefined, 'open'] as const) }), dice.empty()];
    if (node.children.length === 0) node.children = steps;
    else if (node.type) node.children.push(dice.empty({ children: steps }));
    else if (parent && node.children.at(-1)!.type === 'final') {
      const children = [node, dice.empty({ children: steps })];
      parent.children[parent.children.indexOf(node)] = dice.empty({ type: 'parallel', children });
    } else {
      if (node.children.at(-1)!.type !== 'final') node.type = 'parallel';
      return;
    }
    moveOne(dice, dice.pick(editable(node)), dice.pick(steps));
  },
  reorder({ node }) {
    node.works.reverse();
    node.isReversed = !node.isReversed;
  },
  rename({ dice, node }) {
    const [name, work] = [`n${dice.uid()}`, dice.pick(node.works)];
    if (work && dice.chance(0.6)) work[dice.pick(['id', 'name'] as const)] = dice.pick([name, undefined]);
    else node[dice.pick(['key', 'id'] as const)] = name;
  },
  retime({ dice, node }) {
    for (const timer of node.timers.splice(0)) node.timers.push({ ...timer, delay: dice.delay(node) });
  },
  rewrite({ dice, node }) {
    for (const work of node.works.filter(({ name }) => name !== 'shared')) {
      if (dice.chance(0.7)) work.text = `logic${dice.uid()}`;
      else work.hasRetry = !work.hasRetry;
    }
  },
  replace({ dice, node }) {
    take<unknown>(dice, dice.pick([node.works, node.timers, []]));
    dice.pick([
      () => node.works.splice(dice.pick([0, 9]), 0, dice.work()),
      () => dice.addTimer(node),
      () => Object.assign(node, { always: dice.pick(['open', 'closed']) }),
    ])();
  },
  rewire({ dice, node }) {
    const one = dice.pick([...node.works, ...node.timers, undefined]);
    if (one) one.exits = !one.exits;
    else node.hasOnDone = !node.hasOnDone;
  },
  remove({ node, parent, heirs }) {
    const next = parent?.children[parent.children.indexOf(node) + 1];
    if (!next || parent.type) return;
    parent.children.splice(parent.children.indexOf(node), 1);
    for (const { uid } of nodesIn(node)) heirs.set(uid, next.uid);
  },
};

/** Makes one to four edits. `up` and `down` are the arguments of the `renameStates` that their author would write. */
export function edited(dice: Dice, before: Node) {
  const root: Node = JSON.parse(JSON.stringify(before));
  const heirs = new Map<number, number>();
  const names = dice.some([1, 2, 3, 4], () => {
    for (const text = JSON.stringify(root); ; ) {
      const [name, node] = [dice.pick(['move', ...Object.keys(EDITS)]), dice.pick(editable(root))];
      EDITS[name]!({ dice, root, node, parent: parentOf(root, node), heirs });
      if (JSON.stringify(root) !== text) return name;
    }
  });
  const paths = new Map(pathsOf(root));
  const pathOf = (uid: number): string => paths.get(uid) ?? pathOf(heirs.get(uid)!);
  const moved = pathsOf(before).filter(([uid, path]) => path !== pathOf(uid));
  const up = Object.fromEntries(moved.map(([uid, path]) => [path, pathOf(uid)]));
  const down = Object.fromEntries(
    moved.flatMap(([uid, path]) => (paths.has(uid) ? [[pathOf(uid), path]] : [])),
  );
  return { root, names, up, down };
}
