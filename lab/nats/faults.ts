// The faults of a NATS program: which apply at each operation of an undisturbed run, and how they are sampled.
import { seededRandom } from '../../messaging/memory/seeded-random.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { parseDuration } from '../../schemas/time.ts';
import type { Place } from './places.ts';
import { rivalSteps } from './races.ts';

const NATS_FAULT_TYPES = [
  'ack-lost',
  'puback-lost',
  'publish-failed',
  'reply-lost',
  'redelivery',
  'late-redelivery',
  'overtaken',
  'second-instance',
  'burst',
  'disconnect',
  'kill',
  'downtime',
  'server-restart',
  'unavailable',
] as const;
/** Programs switch over `NatsFaultType`, so it cannot grow. A report names a subtype only in the fault's ID. */
const NATS_FAULT_SUBTYPES = ['deploy', 'rolling-deploy', 'slow-dependency', 'outage'] as const;
export const FAULT_TYPES = [...NATS_FAULT_TYPES, ...NATS_FAULT_SUBTYPES];

export type NatsFaultType = (typeof NATS_FAULT_TYPES)[number];
export type NatsFaultSubtype = (typeof NATS_FAULT_SUBTYPES)[number];
type FaultType = NatsFaultType | NatsFaultSubtype;

export function reportedType(type: FaultType): NatsFaultType {
  if (type === 'deploy' || type === 'rolling-deploy') return 'kill';
  if (type === 'outage') return 'disconnect';
  return type === 'slow-dependency' ? 'redelivery' : type;
}

/**
 * `message`: the test is about to send input. `deliver` and `receive`: the program gets a message from a consumer, or
 * from core NATS. `store` publishes to a stream and asks for the acknowledgement, and `publish` asks for none.
 * `http` is an HTTP request that writes, and `fetch` one that reads. `list` reads a whole stream or bucket.
 */
export type Verb =
  | 'connect'
  | 'message'
  | 'deliver'
  | 'receive'
  | 'ack'
  | 'get'
  | 'list'
  | 'put'
  | 'store'
  | 'publish'
  | 'request'
  | 'reply'
  | 'http'
  | 'fetch';

/** An operation at which a fault can be injected. */
export interface Point {
  /** `VERB:TARGET:OCCURRENCE`, or `message:NUMBER`. */
  readonly id: string;
  readonly verb: Verb;
  readonly step: number;
  /** Such as `the acknowledgement of ORDERS 3`. */
  readonly noun: string;
  readonly place?: Place;
  readonly isConditional?: boolean;
  /** `STREAM/CONSUMER` of a delivery or an acknowledgement. */
  readonly consumer?: string;
  /** Whether a stream stores its subject. */
  readonly hasStream?: boolean;
  /** The `ack_wait` of the message that the program works on. */
  readonly ackWaitMs?: number;
}

/** How the input of a step reached the program. */
export interface StepTraits {
  /** A stream stores it. */
  isStored?: boolean;
  /** A core message, or a request that is not retried. Nothing sends it again, so losing it is no bug. */
  isAtMostOnce?: boolean;
  /** Through a queue group or a durable consumer that instances can share. */
  isShared?: boolean;
  isRequest?: boolean;
  isDriver?: boolean;
}

/** Whether the input can be lost without its sender's knowledge. */
export const isCoreMessage = ({ isAtMostOnce = false, isRequest }: StepTraits): boolean =>
  isAtMostOnce && !isRequest;

export interface NatsFault {
  readonly id: string;
  readonly type: FaultType;
  readonly description: string;
  readonly point: Point;
  /** Whether it comes before the operation takes effect. */
  readonly isBefore?: boolean;
  /** Whether the message of a rolling deploy is sent while both instances run. */
  readonly sharesMessage?: boolean;
  /** Whether a downtime starts with SIGTERM instead of SIGKILL. */
  readonly isGraceful?: boolean;
  /** In a race, the step after which the held write arrives. Its own message is not redelivered meanwhile. */
  readonly rivalStep?: number;
  /** How long an outage refuses connections. */
  readonly durationMs?: number;
  /** Present if a correct program can end differently, so that a difference is a gap. It says what closes the gap. */
  readonly gap?: string;
}

export const FIRST_CONNECTION: Point = {
  id: 'connect:1',
  verb: 'connect',
  step: 0,
  noun: 'the first connection',
};

/** Whether several messages arrive together. */
export const isBurst = (fault?: NatsFault): boolean =>
  fault?.type === 'burst' || (fault?.type === 'deploy' && fault.point.verb === 'message');

/** Whether a correct program may have handled messages in another order. */
export const reorders = (fault?: NatsFault): boolean =>
  fault?.type === 'overtaken' || fault?.type === 'second-instance' || isBurst(fault);

/** The other types whose effect a fault can have. A program that skips one of them need not pass the fault. */
export function includedTypes(fault: NatsFault): FaultType[] {
  if (fault.type === 'deploy') return isBurst(fault) ? ['kill', 'burst', 'overtaken'] : ['kill'];
  if (fault.type === 'rolling-deploy') return ['kill', 'second-instance'];
  return fault.type === 'slow-dependency' ? ['redelivery', 'reply-lost'] : [];
}

/** A slow dependency takes real time, because only that shows whether the program reports its progress. */
export const MAX_ACK_WAIT_MS = 60_000;
/** Clients give a JetStream request up after this time, so a later reply is a lost one. */
const JETSTREAM_TIMEOUT_MS = 5_000;
export const DEPENDENCIES: readonly Verb[] = ['request', 'http', 'fetch'];
/** What occurs also if no input reaches the program. */
export const PASSIVE_VERBS: readonly Verb[] = ['message', 'get', 'list', 'fetch'];
const WRITES: readonly Verb[] = ['put', 'store', 'publish', 'http'];

const VERBS: Record<FaultType, readonly Verb[]> = {
  'ack-lost': ['ack'],
  'puback-lost': ['put', 'store'],
  'publish-failed': ['put', 'store', 'publish'],
  'reply-lost': ['get', 'request', 'reply'],
  redelivery: ['deliver'],
  'late-redelivery': ['ack'],
  overtaken: ['deliver'],
  'second-instance': WRITES,
  burst: ['message'],
  disconnect: ['connect', 'message', 'deliver', 'put', 'store'],
  kill: ['message', 'deliver', 'ack', 'request', ...WRITES],
  downtime: ['message'],
  'server-restart': ['message', 'put', 'store'],
  unavailable: ['put', 'store', 'request', 'http'],
  deploy: ['message', 'deliver', 'receive', 'put', 'store', ...DEPENDENCIES],
  'rolling-deploy': ['message'],
  'slow-dependency': ['get', 'put', 'store', ...DEPENDENCIES],
  outage: [],
};

/** nats.js gives up after 10 attempts that are 2 s apart. */
const DEFAULT_OUTAGE = '30s';
const MAX_OUTAGE_MS = 3_600_000;

/** The fault for `outage` or `outage:DURATION`. It takes real time, because the timers of the client decide. */
export function outageOf(name: string): NatsFault | undefined {
  const [isOutage, duration = DEFAULT_OUTAGE] = /^outage(?::(.+))?$/.exec(name) ?? [];
  const durationMs = parseDuration(duration) ?? 0;
  if (!isOutage || durationMs <= 0 || durationMs > MAX_OUTAGE_MS) return undefined;
  const fault = faultOf('outage', { id: 'message:1', verb: 'message', step: 1, noun: 'the first message' });
  return {
    ...fault,
    id: `outage:${duration}`,
    description: `${fault.description}, for ${durationMs / 1_000} s`,
    durationMs,
  };
}

/** If every instance gets a message that causes a write, a second instance repeats that write by design. */
export const unsharedWrite = (points: readonly Point[], steps: readonly StepTraits[]): Point | undefined =>
  points.find(({ verb, step }) => WRITES.includes(verb) && !steps[step]!.isShared);

const operationOf = ({ id, noun }: Point): string => `${id} ${noun}`.replace(/\d+/g, '');

/** One for each target, because a run that loses work takes the whole settle time. */
function firstCallsForCoreMessages(points: readonly Point[], steps: readonly StepTraits[]): Set<Point> {
  const calls = points.filter(({ step }) => isCoreMessage(steps[step]!) && !steps[step]!.isDriver);
  return new Set([...groupBy(calls, ({ id }) => id.replace(/\d+$/, '')).values()].map(([first]) => first!));
}

/** `acknowledging` has the consumers that expect acknowledgements. */
export function planFaults(
  points: readonly Point[],
  steps: readonly StepTraits[],
  acknowledging: ReadonlySet<string | undefined>,
  hasDump = false,
): NatsFault[] {
  const canScale = !unsharedWrite(points, steps);
  const operations = groupBy(points, operationOf);
  const isFirst = (point: Point): boolean => operations.get(operationOf(point))![0] === point;
  const firstCoreCalls = firstCallsForCoreMessages(points, steps);
  const applies = (type: FaultType, point: Point): boolean => {
    const { id, verb, step, consumer, hasStream, ackWaitMs = Infinity } = point;
    const { isStored, isAtMostOnce, isRequest, isDriver } = steps[step]!;
    const hasLater = isDriver || step < steps.length - 1;
    if (type === 'second-instance') return canScale;
    if (type === 'burst') return !isDriver && steps[step + 1]?.isRequest === isRequest;
    if (type === 'slow-dependency') {
      const isInTime = DEPENDENCIES.includes(verb)
        ? ackWaitMs <= MAX_ACK_WAIT_MS
        : ackWaitMs < JETSTREAM_TIMEOUT_MS;
      return isInTime && !isAtMostOnce && isFirst(point);
    }
    if (type === 'deploy') {
      if (verb === 'message') return applies('burst', point) && steps[step - 1]!.isRequest !== isRequest;
      // A driver goes on sending while no instance runs.
      return (
        step > 0 &&
        !(isDriver && isAtMostOnce) &&
        (verb === 'deliver' || verb === 'receive' || isFirst(point))
      );
    }
    if (verb === 'message') return type !== 'downtime' || isStored === true;
    if (type === 'ack-lost' || type === 'redelivery') return acknowledging.has(consumer);
    if (type === 'late-redelivery') return hasLater && acknowledging.has(consumer);
    if (isAtMostOnce) {
      if (type === 'unavailable') return firstCoreCalls.has(point);
      // Giving up after the last write loses nothing.
      const last = points.findLast((one) => one.step === step && WRITES.includes(one.verb));
      return type === 'puback-lost' && !isRequest && last?.id === id;
    }
    if (type === 'publish-failed' && verb === 'publish') return hasStream === true;
    if (type === 'overtaken') return hasLater && acknowledging.has(consumer);
    // The client of an ordered consumer may notice a gap only at the next message.
    if (type === 'disconnect' && verb === 'deliver' && !acknowledging.has(consumer))
      return points.some((one) => one.consumer === consumer && one.step === step + 1);
    return type !== 'server-restart' || !isDriver;
  };
  return FAULT_TYPES.flatMap((type) =>
    points
      .filter((point) => VERBS[type].includes(point.verb) && applies(type, point))
      .flatMap((point) => faultsAt(type, point, { points, steps, canScale, hasDump })),
  );
}

interface Plan {
  readonly points: readonly Point[];
  readonly steps: readonly StepTraits[];
  readonly canScale: boolean;
  readonly hasDump: boolean;
}

function faultsAt(type: FaultType, point: Point, { points, steps, canScale, hasDump }: Plan): NatsFault[] {
  const { verb, step } = point;
  const fault = faultOf(type, point);
  // The program may try again after a longer time than the test waits.
  if (verb === 'connect') return [{ ...fault, gap: 'exit, or connect again within --settle' }];
  if (type === 'unavailable' && steps[step]!.isAtMostOnce)
    return [{ ...fault, gap: 'nothing sends a core message again, so retry the call, or use a stream' }];
  if (type === 'second-instance')
    return [fault, ...rivalSteps(point, points, steps).map((rival, index) => raceOf(point, rival, index))];
  // The last message must show that the new instance works alone.
  if (type === 'rolling-deploy')
    return [{ ...fault, sharesMessage: canScale && steps[step]!.isShared && step < steps.length - 1 }];
  // A write to a database is no point, so a kill after it is one before the acknowledgement.
  const hasBefore =
    type === 'kill'
      ? hasDump && verb === 'ack'
      : type === 'deploy' && verb === 'http' && !steps[step]!.isAtMostOnce;
  return hasBefore ? [faultOf(type, point, true), fault] : [fault];
}

function faultOf(type: FaultType, point: Point, isBefore = false): NatsFault {
  const { verb, noun } = point;
  const moment = `${verb === 'message' || isBefore ? 'before' : verb === 'deliver' ? 'during' : 'after'} ${noun}`;
  const description = {
    'ack-lost': `${noun} is lost, and the message comes again`,
    'puback-lost': `${noun} is applied, but its acknowledgement is lost`,
    'publish-failed':
      verb === 'publish'
        ? `${noun} is not stored, and asks for no acknowledgement`
        : `${noun} fails with "no responders"`,
    'reply-lost':
      verb === 'reply' ? `${noun} is lost, and the client asks again` : `the reply to ${noun} is lost`,
    redelivery: `${noun} is slow, so the message arrives twice`,
    'late-redelivery': `${noun} is lost, and the message comes again after later ones`,
    overtaken: `${noun} is lost with its connection, and later messages overtake it`,
    'second-instance': `${noun} is delayed, while a second instance takes over`,
    burst: `${noun} and the messages after it arrive together`,
    disconnect: verb === 'connect' ? `${noun} fails` : `the connection is cut ${moment}`,
    kill: `the program is killed ${moment}, and started again`,
    downtime: `the program is down while ${noun} is published`,
    'server-restart': `the server restarts ${moment}`,
    unavailable: `${noun} fails, and so do its retries for one second`,
    deploy: `the program gets SIGTERM ${deployMoment(point, isBefore)}, and is started again`,
    'rolling-deploy': `a new instance starts before ${noun}, and then the old one gets SIGTERM`,
    'slow-dependency': `${noun} is answered more slowly than ack_wait`,
    outage: `the server refuses connections ${moment}`,
  }[type];
  const at = VERBS[type].length === 1 && verb !== 'message' ? point.id.slice(verb.length + 1) : point.id;
  return { id: `${type}:${isBefore ? 'before-' : ''}${at}`, type, description, point, isBefore };
}

function raceOf(point: Point, rivalStep: number, index: number): NatsFault {
  return {
    id: `second-instance:race${index > 0 ? `-${index + 1}` : ''}:${point.id}`,
    type: 'second-instance',
    description:
      `${point.noun} for message ${point.step} waits ` +
      `until a second instance has handled message ${rivalStep}`,
    point,
    rivalStep,
  };
}

function deployMoment({ verb, noun }: Point, isBefore: boolean): string {
  if (verb === 'message') return `with a backlog from ${noun} on`;
  if (verb === 'deliver' || verb === 'receive') return `just after ${noun}`;
  return isBefore ? `before ${noun} arrives` : `before ${noun} is answered`;
}

/** Takes one fault of each type and target before it takes a second of any. Keeps the order. */
export function sampleFaults(faults: readonly NatsFault[], count: number, seed: number): NatsFault[] {
  const random = seededRandom(seed);
  // A delayed write can overwrite only what later messages wrote, so the earliest one comes first.
  const stepOf = ({ type, point }: NatsFault): number => (type === 'second-instance' ? point.step : 0);
  // Races draw last and rank after the first round, so they do not change how a seed ranks the other faults.
  const minRankOf = ({ rivalStep }: NatsFault): number => (rivalStep ? 1 : 0);
  const shuffled = faults
    .toSorted((a, b) => minRankOf(a) - minRankOf(b))
    .map((fault) => ({ fault, draw: random.next() }))
    .sort((a, b) => stepOf(a.fault) - stepOf(b.fault) || a.draw - b.draw);
  const ranked = [...groupBy(shuffled, ({ fault }) => fault.id.replace(/\d+$/, '')).values()]
    .flatMap((group) =>
      group.map(({ fault, draw }, round) => ({ fault, rank: Math.max(minRankOf(fault), round + draw) })),
    )
    .sort((a, b) => a.rank - b.rank);
  const chosen = new Set(ranked.slice(0, count).map(({ fault }) => fault));
  return faults.filter((fault) => chosen.has(fault));
}
