// Seeded node failures and evictions: the eviction rate limit, tolerations and disruption budgets hold at every commit.
// Each planted bug is detected by the matching invariant. `SEED=7 npx jest specs/sim/node-loss` runs one seed.

import { EvictionRateLimiter } from '../../actors/node/eviction-rate-limiter.ts';
import { Pod } from '../../actors/pod/actor.ts';
import { PodDisruptionBudget } from '../../actors/pod/disruption/actor.ts';
import { type NodeLossMode, NodeLossSimulation } from '../support/node-loss-simulation.ts';

const only = process.env.SEED;
const SEEDS = 8;

async function violationOf(mode: NodeLossMode, seed: number) {
  const faultRun = new NodeLossSimulation(seed, mode);
  await faultRun.run();
  return faultRun.violation;
}

test.each(['loss', 'budget'] as const)('every seed keeps every invariant: %s', async (mode) => {
  const seeds = only === undefined ? Array.from({ length: SEEDS }, (_, seed) => seed) : [Number(only)];
  for (const seed of seeds) expect([seed, await violationOf(mode, seed)]).toEqual([seed, undefined]);
});

interface PlantedBug {
  readonly name: string;
  readonly mode: NodeLossMode;
  readonly expectedViolations: readonly string[];
  /** Plants the bug, and returns a function that removes it. */
  readonly plant: () => () => void;
}

function replaced(owner: any, name: string, replacement: (original: any) => unknown): () => void {
  const original = owner[name];
  owner[name] = replacement(original);
  return () => {
    owner[name] = original;
  };
}

const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    name: 'the eviction rate limiter is missing, so all lost nodes are evicted at once',
    mode: 'loss',
    expectedViolations: ['nodes are evicted one at a time', 'no node is evicted in a disrupted zone'],
    plant: () =>
      replaced(
        EvictionRateLimiter.prototype,
        'due',
        () =>
          function withoutRateLimit(this: any) {
            const lost = [...this.nodes.values()].filter(
              ({ isReady, isEvicting }) => !isReady && !isEvicting,
            );
            return new Map(lost.map(({ key }) => [key, 'node.evict']));
          },
      ),
  },
  {
    name: 'an eviction is not cancelled when the node recovers',
    mode: 'loss',
    expectedViolations: ['a recovered node keeps its pods', 'everything settles'],
    plant: () =>
      replaced(Pod, 'observe', (observe) => (scope: any) => {
        const event = observe(scope);
        return event?.ready && event.exists && event.taints.length === 0 ? undefined : event;
      }),
  },
  {
    name: 'a disruption budget grants every eviction',
    mode: 'budget',
    expectedViolations: ['an eviction respects the disruption budget'],
    plant: () =>
      replaced(PodDisruptionBudget, 'reply', (reply) => (event: any, record: any) => {
        return event.type === 'budget.claim' ? { granted: true } : reply(event, record);
      }),
  },
];

test.each(PLANTED_BUGS)('detects the planted bug: $name', async ({ mode, expectedViolations, plant }) => {
  const remove = plant();
  let found: string | undefined;
  try {
    for (let seed = 0; seed < SEEDS && found === undefined; seed += 1) {
      found = (await violationOf(mode, seed))?.invariant;
    }
  } finally {
    remove();
  }
  expect(expectedViolations).toContain(found);
});
