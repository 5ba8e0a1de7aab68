// Multi-machine fault scenarios, one fault type at a time, while a hundred pods are created and deleted: crashed or
// paused hosts and agents, one-way and two-way partitions, 2|1 and 1|1|1 splits, a restart of everything at once, a
// clock that is ten minutes off, shard leases that the servers lose, and a server with a full disk. Every invariant
// holds, no acknowledged change is lost, and everything settles after healing.
// `SEED=7 npx jest specs/sim/fault-scenarios` runs one seed.
import { runSeed } from './support/run.ts';
import { NO_FAULTS, type ProcessFaults, type Swarm } from './support/swarm.ts';

const only = process.env.SEED;
const SEEDS = 2;
const PODS = 100;

const FAULT_TYPES: readonly (keyof ProcessFaults)[] = [
  'crashHost',
  'crashAgent',
  'partition',
  'oneWayPartition',
  'pauseHost',
  'pauseAgent',
  'partitionSites',
  'restartAll',
  'skewClock',
  'rollBackLeases',
  'fillLeaderDisk',
];

/** Three busy machines with frequent faults of one type. */
const swarmFor = (fault: keyof ProcessFaults): Partial<Swarm> => ({
  ...NO_FAULTS,
  processFaults: { ...NO_FAULTS.processFaults, [fault]: true },
  hosts: 3,
  nodes: 3,
  clients: 8,
  pods: 30,
  podsToDelete: PODS,
  requestIntervalMs: 400,
  faultEveryMs: 6_000,
  faultPhaseMs: 40_000,
});

test.each(FAULT_TYPES)('the cluster keeps every invariant and settles under %s faults', async (fault) => {
  const seeds = only === undefined ? Array.from({ length: SEEDS }, (_, seed) => seed) : [Number(only)];
  for (const seed of seeds) {
    const { broken, log, commits, removedPods } = await runSeed({ seed, swarm: swarmFor(fault) });
    if (broken && only !== undefined) process.stdout.write(`${log.join('\n')}\n`);
    if (broken) throw broken;
    expect(log.length).toBeGreaterThan(0);
    expect(commits).toBeGreaterThan(100);
    expect(removedPods).toBeGreaterThanOrEqual(PODS);
  }
});
