// The cells of the call contract, and the one table of those that are not run.

export const AXES = {
  caller: [
    'library',
    'methods',
    'own replica',
    'another replica',
    'web tier',
    'HTTP of a web tier',
    'askActor',
    "handler's call",
    "handler's send",
    'NATS',
    'HTTP',
    'remoteActor',
    'methods of a page',
    'CLI',
    'stream',
  ],
  sort: ['machine', 'machine with until', 'mutations', 'handlers', 'handlers with call'],
  outcome: [
    'result',
    'refusal',
    'invalid input',
    'exception',
    'timeout',
    'repeat',
    'repeat with another type',
    'deleted actor',
  ],
  disturbance: ['undisturbed', 'crash before the commit', 'crash before the reply', 'deploy'],
} as const;

type Axis = keyof typeof AXES;
export type Cell = { readonly [Name in Axis]: (typeof AXES)[Name][number] };
type Gap = { readonly [Name in Axis]?: readonly Cell[Name][] } & { readonly why: string };

const ONE_WAY = ["handler's send", 'stream'] as const;
const IN_TROUPE = ['askActor', "handler's call", ...ONE_WAY] as const;

export const GAPS: readonly Gap[] = [
  {
    sort: ['machine', 'machine with until'],
    outcome: ['invalid input'],
    why: 'The same schema check precedes the steps of both sorts, and this machine has no schema.',
  },
  {
    caller: ['methods', 'methods of a page'],
    sort: ['machine', 'machine with until', 'handlers with call'],
    why: 'Only handlers have methods, which build the event themselves.',
  },
  {
    caller: IN_TROUPE,
    sort: ['machine with until', 'handlers with call'],
    why: 'These callers have no `until`.',
  },
  {
    caller: IN_TROUPE,
    outcome: ['repeat', 'repeat with another type'],
    why: 'Troupe chooses their IDs, and repeats their requests itself in the cells with a crash.',
  },
  { caller: ["handler's call", ...ONE_WAY], outcome: ['timeout'], why: 'They wait without a limit.' },
  {
    caller: ONE_WAY,
    sort: ['handlers'],
    outcome: ['deleted actor'],
    why: 'The message was delivered, and nobody waits for its handler.',
  },
  {
    caller: ['own replica'],
    sort: ['machine', 'mutations'],
    outcome: ['timeout'],
    why: 'A step ends at once, and a reply inside one process cannot be lost.',
  },
];

export const CELLS: readonly Cell[] = AXES.disturbance.flatMap((disturbance) =>
  AXES.caller.flatMap((caller) =>
    AXES.sort.flatMap((sort) => AXES.outcome.map((outcome) => ({ caller, sort, outcome, disturbance }))),
  ),
);

export function gapOf(cell: Cell): Gap | undefined {
  return GAPS.find(({ why: _, ...axes }) =>
    Object.entries(axes).every(([axis, values]) => (values as string[]).includes(cell[axis as Axis])),
  );
}

export const titleOf = ({ caller, sort, outcome, disturbance }: Cell) =>
  `${disturbance}: ${caller}, ${sort}, ${outcome}`;
