// The plan of one audit run. A seed picks some of the features, and draws steps that use them on a few actors.
import { seededRandom } from '../../../messaging/memory/index.ts';
import type { Random } from '../../../messaging/ports.ts';
import { generateShapes, pick, type Shape } from '../generated-releases.ts';
import { FEATURES, type Feature, type Group, type KindName, suits } from './features.ts';

/** One piece of work. The actor that applies it stores its token. */
export interface Work {
  readonly token: string;
  /** An actor's ID: `w1` is a Wallet, and `j1` a Job. */
  readonly to: string;
  /** One of the callers, or for work that an actor starts, one of the links. */
  readonly via: string;
  readonly place: string;
  readonly conduct: string;
  /** How long it takes, if its place can wait. */
  readonly ms: number;
  /** The delay of a timer, or the time after which an impatient caller leaves. */
  readonly delayMs: number;
  readonly extra?: string;
  readonly next?: Work;
  /** What it does while it runs. If the last statement is a `catch`, the others are its `try`. */
  readonly body?: readonly Statement[];
  /** Of a call in a body: one of the variants. */
  readonly variant?: string;
}

export interface Statement {
  readonly token: string;
  /** One of the statements or the catches. */
  readonly form: string;
  readonly calls: readonly Work[];
  /** The attempts on which its I/O fails, from 1. */
  readonly failsOn?: readonly number[];
}

export interface Step {
  readonly atMs: number;
  /** A caller, a read, an operation or a fault. */
  readonly name: string;
  /** Steps that send no work use only some of its fields. */
  readonly work: Work;
  readonly selector: string;
}

export interface Plan {
  readonly seed: number;
  readonly actors: readonly string[];
  readonly options: readonly string[];
  readonly shapes: readonly Shape[];
  readonly steps: readonly Step[];
}

export const kindOf = (id: string): KindName => (id.startsWith('w') ? 'Wallet' : 'Job');
export const callsOf = ({ body = [] }: Work): Work[] => body.flatMap(({ calls }) => calls);
export const childrenOf = (work: Work): Work[] => [...(work.next ? [work.next] : []), ...callsOf(work)];
/** A call is identified by its key, or else by its input. */
export const changesIdentity = ({ via, variant = '' }: Pick<Work, 'via' | 'variant'>) =>
  via === 'call' && /now|keyed/.test(variant);
export const isCatch = ({ form }: Statement) => form.startsWith('catch');
export const isImmediate = ({ place }: Work) => place === 'one step';

/** Its multiples have all features on two actors, so that a few seeds make every pair meet. */
export const FULL_SEED = 50;
const isFull = (seed: number) => seed % FULL_SEED === 0;
/** In these seeds, nearly all work is a handler with a body. */
const isSaga = (seed: number) => seed % 3 === 0 && !isFull(seed);
/** Each group's share of the steps. */
const MIX: Group[] = [
  ...Array(11).fill('callers'),
  'reads',
  'reads',
  ...Array(5).fill('operations'),
  'faults',
];

/** In real time, a plan has no feature that needs minutes or the memory network. */
export function planOf(seed: number, isRealTime = false): Plan {
  const random = seededRandom(seed).fork('plan');
  const share = isFull(seed) ? 1 : pick(random, [0.2, 0.35, 0.6]);
  // Every second full seed also has all options.
  const hasAll = seed % (2 * FULL_SEED) === FULL_SEED && !isRealTime;
  const chosen = FEATURES.filter(
    ({ group, isVirtual, isBasic }) =>
      isBasic || (!(isVirtual && isRealTime) && random.next() < (hasAll ? 1 : shareOf(group, share))),
  );
  const actors = isFull(seed) ? ['w1', 'j1'] : pick(random, isSaga(seed) ? SAGA_CASTS : CASTS);
  const { draw, workOf } = generatorOf(random, chosen, actors, { isRealTime, isSaga: isSaga(seed) });
  const steps: Step[] = [];
  const length = isRealTime ? 80 : isFull(seed) ? 300 : pick(random, isSaga(seed) ? [10, 25] : [15, 35, 70]);
  const pace = isRealTime || isFull(seed) ? 0 : pick(random, [0, 1, 3]);
  for (let atMs = 0; steps.length < length; atMs += gapOf(random, pace / length)) {
    const to = pick(random, actors);
    const { name } = draw(pick(random, MIX), to) ?? draw('callers', to);
    steps.push({ atMs, name, work: workOf(to, name), selector: draw('selectors', to).name });
  }
  const options = chosen.filter(({ group }) => group === 'options').map(({ name }) => name);
  // See copier.ts. This includes the full seeds.
  if (seed % 2 === 0 && !isRealTime) options.push('copies');
  return { seed, actors, options, shapes: generateShapes(random), steps };
}

function shareOf(group: Group, share: number): number {
  if (group === 'options') return Math.min(share, 0.8);
  return ['statements', 'catches', 'variants'].includes(group) ? Math.max(share, 0.6) : share;
}

/** The grammar of work. */
function generatorOf(
  random: Random,
  chosen: Feature[],
  actors: string[],
  { isRealTime, isSaga }: Record<string, boolean>,
) {
  let tokens = 0;
  const chance = (share: number) => random.next() < share;
  const draw = (group: Group, to: string, place?: string) =>
    pick(
      random,
      chosen.filter((one) => one.group === group && suits(one, kindOf(to), place)),
    );

  function workOf(to: string, via: string, depth = 0, isShort = via === 'raise'): Work {
    const token = `t${++tokens}`;
    const startsSaga = isSaga && depth === 0 && kindOf(to) === 'Wallet';
    const place = isShort ? 'one step' : startsSaga ? 'handler' : draw('places', to).name;
    const hasBody = startsSaga || (draw('statements', to, place) && chance(BODY_SHARES[depth]!));
    // A link that only this place has would otherwise be rare.
    const special = chosen.filter(({ group, places }) => group === 'links' && `${places}` === place);
    const drawn = (chance(0.4) && pick(random, special)) || draw('links', to, place);
    const link = depth < MAX_DEPTH && !hasBody && chance(0.5) ? drawn : undefined;
    return {
      token,
      to,
      via,
      place,
      conduct: (chance(0.25) && draw('conducts', to, place)?.name) || 'succeed',
      ms: pick(random, [0, 5, 50, 50, 300, isRealTime ? 300 : 2_500]),
      delayMs: pick(random, isRealTime ? [1, 30, 1_000] : [1, 30, 1_000, 8_000, 40_000]),
      extra: chance(0.4) ? draw('extras', to, place)?.name : undefined,
      next: link && workOf(link.isOwn ? to : pick(random, actors), link.name, depth + 1),
      body: hasBody ? bodyOf(to, place, depth + 1) : undefined,
    };
  }

  function bodyOf(id: string, place: string, depth: number): Statement[] {
    const others = actors.filter((one) => one !== id);
    const callOf = (form: string): Work => {
      const to = pick(random, others);
      // An effect must make its calls in the same order in each run, so it compensates only with a send.
      const isSent =
        form === 'late send' || (form.startsWith('catch') && (place === 'effect' || chance(0.3)));
      if (isSent) return workOf(to, 'actor sends', MAX_DEPTH);
      const variant =
        !form.startsWith('catch') && chance(0.4) ? draw('variants', id, place)?.name : undefined;
      const via = variant?.startsWith('keyed') ? 'call' : pick(random, WAYS[place] ?? ["app's handle"]);
      // A call that changes its identity is new work after it has failed, and would repeat calls of its own.
      const own = changesIdentity({ via, variant }) ? MAX_DEPTH : depth;
      // In real time, a cycle of machines would take minutes.
      return { ...workOf(to, via, own, chance(isRealTime && place !== 'handler' ? 1 : 0.3)), variant };
    };
    const forms = Array.from({ length: 1 + random.below(3) }, (_, at) =>
      at === 0 && chance(0.4) ? 'await' : draw('statements', id, place).name,
    );
    const rescue = chance(0.5) && draw('catches', id, place);
    if (rescue) forms.push(...(chance(0.6) ? ['flaky I/O'] : []), rescue.name);
    return forms.map((form) => {
      const token = `s${++tokens}`;
      if (form === 'flaky I/O')
        return { token, form, calls: [], failsOn: pick(random, [[1], [1], [1, 2], [2]]) };
      const calls = Array.from({ length: form.startsWith('Promise') ? 2 : 1 }, () => callOf(form));
      // One bug often hits all calls of a fan-out, so that one of them fails after its caller.
      const hasBug = calls.length > 1 && chance(0.15);
      return { token, form, calls: hasBug ? calls.map((call) => ({ ...call, conduct: 'throw' })) : calls };
    });
  }

  return { draw, workOf };
}

const MAX_DEPTH = 2;
/** By depth, the share of the work that has a body, if its place allows one. */
const BODY_SHARES = [0.4, 0.25, 0];
/** How a body asks other actors. A promise has only the app's handles. */
const WAYS: Record<string, string[]> = {
  handler: ['call', 'call', 'call with a key'],
  effect: ['effect asks'],
  asking: ['askActor'],
};

const SAGA_CASTS = [
  ['w1', 'w2', 'w3', 'w4', 'w5'],
  ['w1', 'w2', 'w3', 'j1'],
];
const CASTS = [
  ['w1', 'j1'],
  ['w1', 'w2', 'w3'],
  ['w1', 'j1', 'j2', 'j3'],
  ['w1', 'w2', 'j1', 'j2'],
];

/** Steps come in bursts. A pause outlasts the request ID of a page, or the time after which work counts as stuck. */
function gapOf(random: Random, pauses: number): number {
  if (random.next() < pauses) return pick(random, [20_000, 65_000, 130_000, 320_000]);
  return random.below(pick(random, [1, 4, 4, 20, 20, 100, 400, 2_000]));
}

/** The parts that shrinking can leave out: options, work and statements. */
export function partsOf({ options, steps }: Plan): string[] {
  const tokensOf = ({ token, next, body = [] }: Work): string[] => [
    token,
    ...(next ? tokensOf(next) : []),
    ...body.flatMap((statement) => [statement.token, ...statement.calls.flatMap(tokensOf)]),
  ];
  return [...options, ...steps.flatMap(({ work }) => tokensOf(work))];
}

export function withOnly(plan: Plan, parts: readonly string[]): Plan {
  function kept(work?: Work): Work | undefined {
    if (!work || !parts.includes(work.token)) return undefined;
    const body = work.body
      ?.filter(({ token }) => parts.includes(token))
      .map((statement) => ({ ...statement, calls: statement.calls.flatMap((call) => kept(call) ?? []) }));
    return { ...work, next: kept(work.next), body: body?.length ? body : undefined };
  }
  const steps = plan.steps.map((step) => ({ ...step, work: kept(step.work)! })).filter(({ work }) => work);
  return { ...plan, options: plan.options.filter((name) => parts.includes(name)), steps };
}
