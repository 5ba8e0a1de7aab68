// The plan of one audit run. A seed picks some of the features, and draws steps that use them on a few actors.
import { seededRandom } from '../../../messaging/memory/index.ts';
import type { Random } from '../../../messaging/ports.ts';
import { generateShapes, pick, type Shape } from '../generated-releases.ts';
import { FEATURES, type Group, type KindName, suits } from './features.ts';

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
export const chainOf = (work?: Work): Work[] => (work ? [work, ...chainOf(work.next)] : []);
export const isImmediate = ({ place }: Work) => place === 'one step';

/** Its multiples have all features on two actors, so that a few seeds make every pair meet. */
export const FULL_SEED = 50;
const isFull = (seed: number) => seed % FULL_SEED === 0;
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
  const chosen = FEATURES.filter(
    ({ group, isVirtual, isBasic }) =>
      isBasic ||
      (!(isVirtual && isRealTime) && random.next() < (group === 'options' ? Math.min(share, 0.8) : share)),
  );
  const actors = isFull(seed) ? ['w1', 'j1'] : pick(random, CASTS);
  const draw = (group: Group, to: string, place?: string) =>
    pick(
      random,
      chosen.filter((one) => one.group === group && suits(one, kindOf(to), place)),
    );
  let tokens = 0;
  const workOf = (to: string, via: string, depth = 0): Work => {
    const token = `t${++tokens}`;
    const place = via === 'raise' ? 'one step' : draw('places', to).name;
    // A link that only this place has would otherwise be rare.
    const special = chosen.filter(({ group, places }) => group === 'links' && `${places}` === place);
    const drawn = (random.next() < 0.4 && pick(random, special)) || draw('links', to, place);
    const link = depth < 2 && random.next() < 0.5 ? drawn : undefined;
    return {
      token,
      to,
      via,
      place,
      conduct: (random.next() < 0.25 && draw('conducts', to, place)?.name) || 'succeed',
      ms: pick(random, [0, 5, 50, 50, 300, isRealTime ? 300 : 2_500]),
      delayMs: pick(random, isRealTime ? [1, 30, 1_000] : [1, 30, 1_000, 8_000, 40_000]),
      extra: random.next() < 0.4 ? draw('extras', to, place)?.name : undefined,
      next: link && workOf(link.isOwn ? to : pick(random, actors), link.name, depth + 1),
    };
  };
  const steps: Step[] = [];
  const length = isRealTime ? 120 : isFull(seed) ? 400 : pick(random, [20, 50, 100]);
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

const CASTS = [
  ['w1', 'j1'],
  ['w1', 'w2', 'w3'],
  ['w1', 'j1', 'j2', 'j3'],
  ['w1', 'w2', 'j1', 'j2'],
];

/** Steps come in bursts. A pause outlasts a request ID, or the time after which work counts as stuck. */
function gapOf(random: Random, pauses: number): number {
  if (random.next() < pauses) return pick(random, [20_000, 65_000, 130_000, 320_000]);
  return random.below(pick(random, [1, 4, 4, 20, 20, 100, 400, 2_000]));
}

/** The parts that shrinking can leave out: options and tokens. */
export function partsOf({ options, steps }: Plan): string[] {
  return [...options, ...steps.flatMap(({ work }) => chainOf(work).map(({ token }) => token))];
}

export function withOnly(plan: Plan, parts: readonly string[]): Plan {
  const kept = (work?: Work): Work | undefined =>
    work && parts.includes(work.token) ? { ...work, next: kept(work.next) } : undefined;
  const steps = plan.steps.map((step) => ({ ...step, work: kept(step.work)! })).filter(({ work }) => work);
  return { ...plan, options: plan.options.filter((name) => parts.includes(name)), steps };
}
