// Which machine handles a packet, for generated traffic faults.
import { type Endpoint, matchesOf, type TrafficFault } from '../../../../lab/machines/traffic/rules.ts';

const MACHINES = ['n1', 'n2', 'n3'];
const pods = ['n1', 'n1', 'n2', 'n3'].map((machine, index) => ({
  machine,
  pod: `p${index}`,
  addresses: [`p${index}`],
}));
const tags = Object.fromEntries(pods.map(({ pod }, index) => [pod, index + 1]));
const machineOf = (address: string) => pods.find(({ pod }) => pod === address)?.machine ?? address;
const ADDRESSES = [...MACHINES, ...pods.map(({ pod }) => pod)];

const subsets = <T>(all: T[]) =>
  Array.from({ length: 2 ** all.length - 1 }, (_, bits) =>
    all.filter((_, index) => ((bits + 1) >> index) & 1),
  );
const SIDES = [
  ...subsets(pods.map(({ machine, pod }): Endpoint => ({ kind: 'Pod', name: pod, machine }))),
  ...subsets(
    MACHINES.map(
      (machine): Endpoint => ({
        kind: 'Node',
        machine,
        addresses: ADDRESSES.filter((one) => machineOf(one) === machine),
      }),
    ),
  ),
];

const has = (side: readonly Endpoint[], address: string) =>
  side.some((one) => (one.kind === 'Pod' ? one.name === address : one.machine === machineOf(address)));

const isMatch = (rule: string, from: string, to: string, tag = tags[from]) =>
  (/dscp \{ (.*?) \}/.exec(rule)?.[1]?.split(', ').includes(`${tag}`) ?? true) &&
  [...rule.matchAll(/ip (s|d)addr (!= )?\{ (.*?) \}/g)].every(
    ([, field, not, set]) => set!.split(', ').includes(field === 's' ? from : to) === !not,
  );

test.each(['both', 'in', 'out'] as const)(
  'a packet between the sides is delayed once, and no other is: %s',
  (direction) => {
    const packets = ADDRESSES.flatMap((from) => ADDRESSES.map((to) => [from, to] as const));
    for (const targets of SIDES) {
      for (const peers of SIDES) {
        const fault: TrafficFault = { type: 'traffic', effect: { delayMs: 1 }, targets, peers, direction };
        const rules = new Map(
          MACHINES.map((machine) => [machine, matchesOf(fault, { machine, pods, tags })]),
        );
        const crosses = (target: string, peer: string) =>
          has(targets, target) && has(peers, peer) && !has(targets, peer);
        const wrong = packets.filter(([from, to]) => {
          const onPath = [...new Set([from, to].map(machineOf))].flatMap((machine) => rules.get(machine)!);
          const isHit =
            (direction !== 'in' && crosses(from, to)) || (direction !== 'out' && crosses(to, from));
          return onPath.filter((rule) => isMatch(rule, from, to)).length !== Number(isHit);
        });
        expect({ fault, wrong }).toEqual({ fault, wrong: [] });
      }
    }
  },
);

test.each(['both', 'in', 'out'] as const)(
  'a masqueraded packet between two sets of pods is delayed once: %s',
  (direction) => {
    const sides = SIDES.filter(([first]) => first!.kind === 'Pod');
    const packets = pods.flatMap((from) => pods.map((to) => [from.pod, to.pod] as const));
    for (const targets of sides) {
      for (const peers of sides.filter((side) => !side.some((peer) => targets.includes(peer)))) {
        const fault: TrafficFault = { type: 'traffic', effect: { delayMs: 1 }, targets, peers, direction };
        const rules = MACHINES.flatMap((machine) => matchesOf(fault, { machine, pods, tags }));
        const crosses = (target: string, peer: string) => has(targets, target) && has(peers, peer);
        const wrong = packets.filter(([from, to]) => {
          const isHit =
            (direction !== 'in' && crosses(from, to)) || (direction !== 'out' && crosses(to, from));
          return rules.filter((rule) => isMatch(rule, 'n3', to, tags[from])).length !== Number(isHit);
        });
        expect({ fault, wrong }).toEqual({ fault, wrong: [] });
      }
    }
  },
);
