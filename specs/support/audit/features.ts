// What an audit run can draw. A new way to call, change or repair an actor is added here, and to the file of its group.
import type { Cell } from '../call-contract/matrix.ts';

export type KindName = 'Wallet' | 'Job';

interface Traits {
  /** Default: both. */
  readonly kind?: KindName;
  /** The places in which it can be used. Default: all. */
  readonly places?: readonly string[];
  /** Every seed has it. */
  readonly isBasic?: true;
  /** It needs minutes, or the memory network. */
  readonly isVirtual?: true;
  /** A link to the actor itself. */
  readonly isOwn?: true;
  /** The callers of the call contract that use the same code. */
  readonly callers?: readonly Cell['caller'][];
}

const WALLET = { kind: 'Wallet' } as const;
const JOB = { kind: 'Job' } as const;
const VIRTUAL = { isVirtual: true } as const;
const PROMISES = ['invocation', 'second invocation', 'child machine'];
const WAITING = ['handler', 'effect', ...PROMISES];
const ASKING = [...WAITING, 'asking'];
const HANDLER = { places: ['handler'], ...WALLET };
const plain = (...names: string[]) => Object.fromEntries(names.map((name) => [name, {}]));

const GROUPS = {
  /** See callers.ts. */
  callers: {
    ask: { isBasic: true, callers: ['library', 'web tier'] },
    send: {},
    until: { callers: ['methods'] },
    'from a replica': { callers: ['own replica', 'another replica'] },
    ...plain('new client', 'dying client', 'short wait', 'aborted wait', 'repeated request ID'),
    'late request ID': VIRTUAL,
    'late request ID over HTTP': VIRTUAL,
    NATS: { callers: ['NATS'] },
    HTTP: { callers: ['HTTP', 'HTTP of a web tier'] },
    'closed HTTP request': {},
    'page asks': { callers: ['remoteActor', 'methods of a page'] },
    'page sends': {},
    stream: { callers: ['stream'] },
  },
  /** Where the actor runs the work. See wallet.ts and job.ts. */
  places: {
    'one step': { isBasic: true },
    handler: { ...WALLET, isBasic: true },
    invocation: { ...JOB, isBasic: true },
    'second invocation': JOB,
    'child machine': JOB,
    effect: JOB,
    after: JOB,
    asking: JOB,
  },
  /** What the work does instead of succeeding. All but `refuse` and `slow` are bugs, which end with the fix. */
  conducts: {
    refuse: { places: ['one step', 'handler'] },
    throw: {},
    unstorable: {},
    hang: { places: WAITING, ...VIRTUAL },
    slow: { places: WAITING, ...VIRTUAL },
    'throw late': { places: WAITING, ...VIRTUAL },
  },
  /** How the work starts further work. */
  links: {
    call: { callers: ["handler's call"], places: ['handler'], ...WALLET },
    'call with a key': { places: ['handler'], ...WALLET },
    'actor sends': { callers: ["handler's send"] },
    'delayed send': {},
    timer: { ...WALLET, isOwn: true },
    raise: { ...JOB, isOwn: true },
    askActor: { callers: ['askActor'], places: ['asking'], ...JOB },
    'effect asks': { places: ['effect'], ...JOB },
    "app's handle": { places: ['handler', ...PROMISES] },
    publish: JOB,
  },
  /** What a generated body does, in sequence. See body.ts and asker.ts. */
  statements: {
    await: { places: ASKING, isBasic: true },
    'Promise.all': { places: ASKING },
    'Promise.race': { places: ASKING },
    'no await': { places: ASKING },
    'flaky I/O': { places: WAITING },
    'late send': HANDLER,
  },
  /** How a body ends after it has compensated for an error. */
  catches: {
    'catch and throw': { places: WAITING },
    'catch and return': { places: WAITING },
    'catch and refuse': HANDLER,
  },
  /** How a call of a body differs between runs. The second release adds, removes or keys it. */
  variants: {
    'input with now': HANDLER,
    'added call': { places: ['handler', ...PROMISES] },
    'removed call': { places: ['handler', ...PROMISES] },
    'keyed call': HANDLER,
    'keyed call with now': HANDLER,
  },
  /** What else the work's commit does. */
  extras: {
    ...plain('open', 'close'),
    schedule: VIRTUAL,
    'broken schedule': VIRTUAL,
    'cancel timer': WALLET,
    deleteSelf: JOB,
  },
  /** See reads.ts. */
  reads: plain('get', 'query', 'list', 'snapshot', 'readLog', 'follow', 'diagnose'),
  /** See operator.ts. */
  operations: {
    ...plain('edit', 'edit a revision', 'pause', 'label', 'retry', 'cancel', 'redeliver', 'discard'),
    ...plain('delete', 'forceDelete', 'erase', 'fix for a while', 'dry run'),
    ...plain('bulk send', 'bulk edit', 'bulk pause', 'bulk retry', 'bulk cancel'),
    ...plain('bulk delete', 'bulk forceDelete', 'bulk erase'),
  },
  selectors: { 'by field': { isBasic: true }, ...plain('by state', 'by label', 'all') },
  /** See service.ts and the sites. */
  faults: {
    ...plain('rolling update', 'stop and start', 'kill', 'freeze', 'freeze of the web tier'),
    'freeze beyond the lease': VIRTUAL,
    'slow store': VIRTUAL,
    election: VIRTUAL,
    'lost messages': VIRTUAL,
  },
  /** Of the kinds, of their second release, and of the replicas. */
  options: {
    ...plain('concurrency', 'releaseWhileWaiting', 'retry policy', 'requestIds', 'small mailbox', 'schemas'),
    ...plain('presence', 'projection', 'drain', 'added field', 'upgrade', 'renamed schedule', 'idle records'),
    ...plain('admission', 'no reruns'),
    ...plain('changed type', 'wider subject'),
    expireAfter: VIRTUAL,
    jitter: VIRTUAL,
    onError: JOB,
    'outbox.failed': JOB,
    'edited machine': JOB,
    onRefused: WALLET,
    'endless policy': { ...WALLET, ...VIRTUAL },
    'renamed method': WALLET,
    'mutation becomes handler': WALLET,
  },
} satisfies Record<string, Record<string, Traits>>;

export type Group = keyof typeof GROUPS;
export type Feature = Traits & { readonly name: string; readonly group: Group };

export const FEATURES: readonly Feature[] = Object.entries(GROUPS).flatMap(([group, features]) =>
  Object.entries(features).map(([name, traits]) => ({ ...traits, name, group: group as Group })),
);

export function suits(feature: Feature, kind: KindName, place?: string): boolean {
  return (
    (feature.kind ?? kind) === kind && (place === undefined || (feature.places?.includes(place) ?? true))
  );
}
