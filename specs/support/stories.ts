// Fault scenarios for a lab of three racks, each with a node, a host and a nats-server machine. A rack fault hits all
// three machines, like the failure of one machine that runs all three roles. A fault on one machine stands for the
// failure of a single process.
import { cutsOf } from '../../lab/machines/cuts.ts';
import { cut, fillDisks, heal, killMachine, pauseMachine, shiftClocks } from '../../lab/machines/lab.ts';
import { type LabPlan, placesOf } from '../../lab/machines/plan.ts';
import { killProcesses, type ProcessName, pauseProcesses } from '../../lab/machines/processes.ts';
import { clock } from '../conformance/worlds.ts';

export interface Story {
  readonly name: string;
  readonly strike: (plan: LabPlan) => Promise<void>;
  /** True if the whole cluster is unavailable during the fault. */
  readonly stopsAll?: boolean;
}

type Blow = (plan: LabPlan, names: readonly string[]) => Promise<void>;

const TEN_MINUTES_MS = 600_000;
const RACKS = [1, 2, 3];
const tools = { clock };

const separated =
  (oneWay?: 'in' | 'out'): Blow =>
  (plan, names) => {
    // Clients can still reach both sides.
    const others = plan.machines.map(({ name }) => name).filter((name) => !names.includes(name));
    return cut(plan, cutsOf({ machines: names, others, oneWay }), tools);
  };

const each =
  (strike: typeof killMachine): Blow =>
  async (plan, names) => {
    const struck = plan.machines.filter(({ name }) => names.includes(name));
    await Promise.all(struck.map((machine) => strike(plan, machine, tools)));
  };

const BLOWS = {
  'loses its power': each(killMachine),
  'stands still': each(pauseMachine),
  'is cut off': separated(),
  'hears nothing': separated('in'),
  'is not heard': separated('out'),
} as const satisfies Record<string, Blow>;

/**
 * With `servers`, nats-servers are faulted too. Before NATS 2.11 their replicas can then diverge permanently, which
 * loses acknowledged writes. With `isWhole`, there is also a scenario for each single machine and process.
 */
export function storiesOf({ servers, isWhole }: { servers: boolean; isWhole: boolean }): Story[] {
  const letters = servers ? ['n', 'h', 's'] : ['n', 'h'];
  const rack = (number: number) => letters.map((letter) => `${letter}${number}`);
  const all = RACKS.flatMap(rack);
  const ofRack = (number: number, how: keyof typeof BLOWS): Story => {
    return { name: `rack ${number} ${how}`, strike: (plan) => BLOWS[how](plan, rack(number)) };
  };
  const stories: Story[] = [
    ofRack(1, 'loses its power'),
    ofRack(2, 'stands still'),
    ofRack(3, 'is cut off'),
    ofRack(1, 'hears nothing'),
    ofRack(2, 'is not heard'),
    {
      name: 'each rack is alone',
      strike: async (plan) => {
        for (const number of RACKS) await BLOWS['is cut off'](plan, rack(number));
      },
      stopsAll: true,
    },
    {
      name: 'everything starts again at once',
      strike: (plan) => BLOWS['loses its power'](plan, all),
      stopsAll: true,
    },
    {
      name: 'the clocks of rack 3 are ten minutes ahead',
      strike: (plan) => shiftClocks(plan, rack(3), TEN_MINUTES_MS, tools),
    },
    ofProcess('n2', 'containerd', 'killed'),
    ofProcess('n3', 'agent', 'paused'),
  ];
  if (servers) {
    stories.push({ name: 'the disk of s1 is full', strike: (plan) => fillDisks(plan, ['s1'], tools) });
  }
  return isWhole ? [...stories, ...all.flatMap(ofMachine), ...all.flatMap(ofProcesses)] : stories;
}

/** Removes all injected faults. */
export const healAll = (plan: LabPlan): Promise<void> => heal(plan, [], tools);

function ofMachine(name: string): Story[] {
  return Object.entries(BLOWS).map(([how, blow]) => {
    return { name: `${name} ${how}`, strike: (plan) => blow(plan, [name]) };
  });
}

/** The processes on a machine, by the first letter of its name. */
const PROCESSES: Readonly<Record<string, readonly ProcessName[]>> = {
  n: ['agent', 'containerd'],
  h: ['host'],
  s: ['nats'],
};

function ofProcesses(machine: string): Story[] {
  return PROCESSES[machine[0]!]!.flatMap((process) => [
    ofProcess(machine, process, 'killed'),
    ofProcess(machine, process, 'paused'),
  ]);
}

function ofProcess(machine: string, process: ProcessName, how: 'killed' | 'paused'): Story {
  return {
    name: `${process} of ${machine} is ${how}`,
    strike: async (plan) => {
      const directory = placesOf(plan.directory).machine(machine);
      if (how === 'killed') killProcesses(directory, [process]);
      else await pauseProcesses(directory, [process], clock);
    },
  };
}
