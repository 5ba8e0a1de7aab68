// Takes the cells of one round through the same phases, so that one disturbance is in the middle of all their calls.
import { setTimeout as sleep } from 'node:timers/promises';
import { slowdown } from '../load.ts';
import { until } from '../real-cluster.ts';
import { CALLERS } from './callers.ts';
import { type Call, type Seen, USER } from './library-call.ts';
import type { Cell } from './matrix.ts';
import { Round } from './round.ts';

const STEP_MS = 40_000;
/** The cells that take a step at the same time. More would overload the replicas on a slow computer. */
const WIDTH = 8;
/** A caller without such an option gives up after its request timeout, of 30 seconds. */
const GIVE_UP_MS = 1_000;
/** The two minutes of a generated key, less the time that a repeat may take. */
const SHORT_KEY_MS = 100_000;

/** What the cells of one outcome pay, and what they check after the disturbance. */
export interface Script {
  readonly cents: number;
  check(run: CellRun): Promise<void>;
}

export class CellRun {
  readonly cell: Cell;
  readonly round: Round;
  readonly script: Script;
  readonly kind: Call['kind'];
  id!: string;
  /** Undefined until the cell has passed or failed. */
  verdict: { readonly error?: unknown } | undefined;
  /** What the caller sees of the request that is disturbed. */
  first!: Promise<Seen>;
  /** Zero until the first request is answered. */
  #waitedMs = 0;
  #startedAt = 0;

  constructor(round: Round, cell: Cell, script: Script) {
    this.round = round;
    this.cell = cell;
    this.script = script;
    this.kind = cell.sort.startsWith('machine') ? 'Bill' : cell.sort === 'mutations' ? 'Till' : 'Wallet';
  }

  get caller() {
    return CALLERS[this.cell.caller];
  }

  get actor() {
    return this.round.actor(this.kind, this.id);
  }

  /** True if the request starts an invocation or a handler, which waits for `finishWork`. */
  get hasWork(): boolean {
    const { sort, outcome } = this.cell;
    if (this.kind === 'Wallet') return outcome !== 'invalid input';
    return sort === 'machine with until' && outcome !== 'refusal';
  }

  /** The first requests of all rounds time out together, so on a slow computer the last round comes minutes later. */
  get isKeyRemembered(): boolean {
    const { isKeyless, hasShortKeys } = this.caller;
    return !isKeyless && (!hasShortKeys || performance.now() - this.#startedAt < SHORT_KEY_MS);
  }

  /** All requests of a cell have one key. */
  request(cents: number, type?: string, withinMs?: number): Promise<Seen> {
    const { id, kind, cell } = this;
    const state = { 'machine with until': 'paid', 'handlers with call': 'returned' }[cell.sort as string];
    type ??= state === 'paid' ? 'charge' : 'pay';
    const user = this.caller.isKeyless || cell.caller === 'CLI' ? undefined : USER;
    const event = { type, input: { id, cents, user }, ...(state === 'returned' && { call: 'order-1' }) };
    return this.caller.call(this.round, { kind, id, event, key: 'order-1', user, until: state, withinMs });
  }

  async begin(): Promise<void> {
    this.#startedAt = performance.now();
    this.first = this.request(this.script.cents, undefined, givesUp(this) ? GIVE_UP_MS : undefined);
    const answered = Promise.allSettled([this.first]).then(
      () => (this.#waitedMs = performance.now() - this.#startedAt),
    );
    const { opened } = this.round.gate(this.id).reached;
    if (this.cell.outcome === 'invalid input') return;
    await (givesUp(this) ? opened : Promise.race([answered, opened]));
  }

  finishWork(): void {
    this.round.gate(this.id).work.open();
  }

  /** Lets the request get as far as its commit. */
  async commit(): Promise<void> {
    if (this.hasWork && this.cell.outcome === 'deleted actor') return;
    this.finishWork();
    if (this.hasWork) await this.total();
    else if (this.kind !== 'Wallet') await this.actor.ask({ type: 'where' });
  }

  async checkInFlight(): Promise<void> {
    if (this.cell.outcome === 'result' && this.#waitedMs > 0 && !(await this.first).code)
      throw new Error('the caller had an answer before the disturbance');
  }

  /** A disturbance can outlast a caller, or end its process. It then repeats its request, as the manual says. */
  async outcome(): Promise<Seen> {
    const seen = await this.first;
    const mayRepeat = !this.caller.isKeyless && /^timeout$/i.test(seen.code ?? '');
    const hasWaited = this.#waitedMs >= 25_000 || ['NATS', 'own replica'].includes(this.cell.caller);
    return mayRepeat && hasWaited ? this.request(this.script.cents) : seen;
  }

  expect(seen: Seen, outcome: Seen): void {
    const shown = this.caller.translate?.(outcome) ?? outcome;
    expect(seen).toEqual(outcome.code ? { ...seen, result: undefined, ...shown } : shown);
  }

  /** The cents that the actor has taken, once it is idle. */
  total(): Promise<number> {
    return until('the actor is idle', async () => {
      const { status } = await this.actor.get();
      return status.phase === 'running' ? undefined : status.state.total;
    });
  }
}

/** Takes one step in each cell that has not failed. */
async function phase(name: string, runs: readonly CellRun[], step: (run: CellRun) => unknown): Promise<void> {
  const left = runs.filter(({ verdict }) => !verdict);
  const worker = async () => {
    for (let run = left.shift(); run; run = left.shift()) {
      const late = sleep(STEP_MS * slowdown(), 'late', { ref: false });
      try {
        if ((await Promise.race([step(run), late])) === 'late')
          throw new Error(`stuck in the phase "${name}"`);
      } catch (error) {
        run.verdict = { error };
      }
    }
  };
  await Promise.all(Array.from({ length: WIDTH }, worker));
}

const givesUp = ({ cell }: CellRun) => cell.outcome === 'timeout';

async function create(run: CellRun): Promise<void> {
  run.id = await run.round.ownedId(run.kind, givesUp(run) ? 'late' : 'cell');
}

async function disturb(round: Round, runs: readonly CellRun[]): Promise<void> {
  const { disturbance } = round;
  const isDisturbed = disturbance !== 'undisturbed';
  const waiting = runs.filter((run) => !givesUp(run));
  await phase('give up', runs.filter(givesUp), (run) => run.first);
  await phase('start work', waiting, (run) => run.hasWork && run.begin());
  await round.owner.run(
    'lose',
    isDisturbed ? { replies: '', commits: disturbance === 'crash before the commit' } : {},
  );
  await phase('step', waiting, (run) => !run.hasWork && run.begin());
  if (disturbance === 'crash before the reply') await phase('commit', runs, (run) => run.commit());
  if (isDisturbed) await phase('in flight', runs, (run) => run.checkInFlight());
  await round.disturb();
  // Work that was interrupted twice restarts in batches, so none may wait for the check of its cell.
  await phase('end work', runs, async (run) => {
    if (run.hasWork && run.cell.outcome === 'deleted actor') await run.actor.delete();
    run.finishWork();
  });
  round.disturbed.open();
}

/** The timeouts of all rounds pass together. Then the rounds take turns. */
export async function runCells(
  cells: readonly Cell[],
  scripts: Record<Cell['outcome'], Script>,
): Promise<CellRun[]> {
  const rounds = [...new Set(cells.map((cell) => cell.disturbance))].map((one) => new Round(one));
  const runs = rounds.flatMap((round) =>
    cells
      .filter((cell) => cell.disturbance === round.disturbance)
      .map((cell) => new CellRun(round, cell, scripts[cell.outcome])),
  );
  try {
    for (const round of rounds) {
      await round.start();
      await round.owner.run('lose', { replies: 'late-' });
      await phase(
        'start',
        runs,
        (run) => run.round === round && givesUp(run) && create(run).then(() => run.begin()),
      );
    }
    await phase('create', runs, (run) => !givesUp(run) && create(run));
    for (const round of rounds) {
      const own = runs.filter((run) => run.round === round);
      await disturb(round, own);
      await phase('check', own, (run) => run.script.check(run).then(() => (run.verdict ??= {})));
      await round.close();
    }
  } finally {
    for (const round of rounds) await round.close();
  }
  return runs;
}
