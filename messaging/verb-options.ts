// The options of each API verb. Hosts and the client check against these tables, so that an option is either honoured
// or refused: a misspelt `dryRun` must not delete anything.

import { TroupeError } from '../schemas/errors.ts';
import { Findings } from '../schemas/findings.ts';
import { must, ofType, type Rule, refuse } from '../schemas/options.ts';
import { parsePoint } from './history.ts';

export type Options = Readonly<Record<string, unknown>>;

const WRITE = ['dryRun', 'fieldValidation', 'fieldManager'];
const SELECTORS = ['labelSelector', 'fieldSelector'];
const COLLECTION = [...SELECTORS, 'resourceVersion', 'resourceVersionMatch'];

export const DELETE_OPTIONS = [
  'dryRun',
  'gracePeriodSeconds',
  'preconditions',
  'propagationPolicy',
  'orphanDependents',
];

/** The options allowed in the `Troupe-Options` header, by verb. Other verbs take none. */
export const HEADER_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  create: WRITE,
  apply: [...WRITE, 'resourceVersion', 'subresource', 'serverSide', 'force'],
  replace: [...WRITE, 'resourceVersion', 'subresource'],
  patch: [...WRITE, 'resourceVersion', 'subresource', 'patchType'],
  delete: DELETE_OPTIONS,
  evict: DELETE_OPTIONS,
  scale: [...WRITE, 'resourceVersion'],
  token: WRITE,
  ask: ['until'],
  edit: ['dryRun'],
  get: ['resourceVersion', 'asOf'],
  erase: ['dryRun'],
  retry: ['dryRun'],
  cancel: ['dryRun'],
  history: ['since'],
  inspect: ['calls'],
  list: [...COLLECTION, 'limit', 'continue', 'asOf'],
  watch: [
    ...COLLECTION,
    'sendInitialEvents',
    'allowWatchBookmarks',
    'timeoutSeconds',
    'facts',
    'since',
    'cursor',
  ],
  measure: ['volume'],
  usage: [...SELECTORS, 'traffic'],
  keptlogs: ['owner'],
  failures: ['cause', 'limit', 'continue'],
};

/** The options allowed in the body of a stream request, by verb. */
export const STREAM_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  logs: [
    'container',
    'follow',
    'previous',
    'timestamps',
    'tailLines',
    'sinceSeconds',
    'sinceTime',
    'limitBytes',
    'run',
    'kept',
  ],
  exec: ['container', 'command', 'stdin', 'tty'],
  attach: ['container', 'stdin', 'tty'],
  portforward: ['port'],
  import: ['images', 'digests', 'remove'],
};

const TEXT = ofType('string');
const FLAG = must('true or false', (value) => typeof value === 'boolean');
const WHOLE = must(
  'a whole number',
  (value) => typeof value !== 'object' && /^\d{0,16}$/.test(String(value)),
);
const POINT = must('a revision or an RFC 3339 time', (value) => parsePoint(value) !== undefined);
/** An empty string selects the default, as in a Kubernetes query. */
const emptyOr = (...allowed: string[]): Rule =>
  must(`one of "${allowed.join('", "')}"`, (value) => value === '' || allowed.includes(value as string));

/** Options that are missing here are checked by the verb that uses them. */
const RULES: Readonly<Record<string, Rule>> = {
  fieldValidation: emptyOr('Strict', 'Warn', 'Ignore'),
  fieldManager: TEXT,
  patchType: emptyOr('merge', 'json', 'strategic'),
  serverSide: FLAG,
  force: FLAG,
  labelSelector: TEXT,
  fieldSelector: TEXT,
  resourceVersion: WHOLE,
  resourceVersionMatch: emptyOr('NotOlderThan', 'Exact'),
  asOf: POINT,
  since: POINT,
  facts: FLAG,
  cursor: must(
    'the cursor of a fact or a bookmark',
    (value) => typeof value === 'string' && /^\d{1,15}$/.test(value),
  ),
  limit: WHOLE,
  continue: TEXT,
  cause: TEXT,
  volume: TEXT,
  calls: FLAG,
  traffic: FLAG,
  sendInitialEvents: FLAG,
  allowWatchBookmarks: must('true: bookmarks are the keep-alive of a watch', (value) => value === true),
  timeoutSeconds: WHOLE,
  orphanDependents: FLAG,
  uid: TEXT,
  namespace: TEXT,
  signal: must('an AbortSignal', (signal) => signal instanceof AbortSignal),
  until: must('a state, or a list of states', (value) => {
    const states = [value].flat();
    return states.length > 0 && states.every((state) => typeof state === 'string' && state !== '');
  }),
};

/** Throws at the first finding. Values are quoted, as in the errors of the Kubernetes API. */
class VerbFindings extends Findings {
  readonly #verb: string;

  constructor(verb: string) {
    super();
    this.#verb = verb;
  }

  override invalid(name: string, value: unknown, detail: string): void {
    refuse(name, `Invalid value: ${quoted(value)}: ${detail}`);
  }

  override unsupportedField(_path: string, name: string, known: readonly string[]): void {
    const supported = known.length > 0 ? `supported options: ${known.join(', ')}` : 'it takes none here';
    refuse(this.#verb, `unknown option ${quoted(name)}; ${supported}`);
  }
}

/** Returns the options that are set; null and undefined count as unset. Errors: `BAD_REQUEST`. */
export function checkedOptions(what: string, given: unknown, known: readonly string[] = []): Options {
  if (given === undefined || given === null) return {};
  if (typeof given !== 'object' || Array.isArray(given)) {
    throw new TroupeError('BAD_REQUEST', `${what}: the options must be an object`);
  }
  const options: Record<string, unknown> = {};
  const findings = new VerbFindings(what);
  for (const name of Object.keys(given)) {
    const value = (given as Options)[name];
    if (value === undefined || value === null) continue;
    if (!known.includes(name)) findings.unsupportedField('', name, known);
    if (name !== '__proto__') options[name] = value;
  }
  for (const name of known)
    if (options[name] !== undefined && Object.hasOwn(RULES, name))
      RULES[name]!(options[name], name, findings);
  return options;
}

/** JSON has null for NaN, so a host would see no option, and skip a precondition. Errors: `BAD_REQUEST`. */
export function checkEncodable(options: object): void {
  for (const name in options)
    if (Number.isNaN((options as Options)[name])) refuse(name, 'Invalid value: NaN');
}

/** True for a dry run. Errors: `BAD_REQUEST` for an unknown value, because the client may have intended a dry run. */
export function isDryRun(options: { readonly dryRun?: unknown } | undefined): boolean {
  if (options?.dryRun === undefined) return false;
  const values = [options.dryRun ?? []].flat();
  if (values.every((value) => value === false || value === '')) return false;
  if (values.every((value) => value === true || value === 'All')) return true;
  throw new TroupeError(
    'BAD_REQUEST',
    `dryRun: Invalid value: ${quoted(options?.dryRun)}: must be "All" or true`,
  );
}

const MUTATIONS = new Set([
  'create',
  'apply',
  'replace',
  'patch',
  'delete',
  'evict',
  'scale',
  'send',
  'ask',
  'pause',
  'resume',
  'edit',
  'forcedelete',
  'erase',
  'retry',
  'cancel',
  'redeliver',
]);

/** True if the request can change an object, so that it must be applied at most once. Never throws. */
export function isMutation(
  verb: string,
  body: unknown,
  options: { readonly dryRun?: unknown } = {},
): boolean {
  if (!MUTATIONS.has(verb)) return false;
  const inRequest = (body ?? {}) as { dryRun?: unknown; deleteOptions?: { dryRun?: unknown } };
  if (verb === 'scale' && Object.keys(inRequest).length === 0) return false;
  const inBody =
    verb === 'delete' ? inRequest.dryRun : verb === 'evict' ? inRequest.deleteOptions?.dryRun : undefined;
  return !requestsDryRun(options) && !requestsDryRun({ dryRun: inBody });
}

/** Like {@link isDryRun}, but false for an invalid value, which the verb refuses later. */
export function requestsDryRun(options: { readonly dryRun?: unknown } | undefined): boolean {
  const dryRun = options?.dryRun;
  return !!dryRun && [dryRun].flat().some((value) => value === true || value === 'All');
}

/** DeleteOptions from a body and the header together. A dry run in either counts. Errors: `BAD_REQUEST`. */
export function deleteOptionsOf(body: unknown, header: Options = {}): Options & { readonly dryRun: boolean } {
  // A client may send the manifest of the object instead, whose fields are not options.
  const { kind, metadata } = (body ?? {}) as Options;
  const ignored =
    kind && kind !== 'DeleteOptions' && metadata ? Object.keys(body as object) : ['apiVersion', 'kind'];
  const inBody = checkedOptions('DeleteOptions', body, [...DELETE_OPTIONS, ...ignored]);
  const dryRun = [inBody, header].map(isDryRun).includes(true);
  const { orphanDependents, ...options } = joinOptions({ ...inBody, dryRun }, { ...header, dryRun });
  const preconditions = checkedOptions('preconditions', options.preconditions, ['uid', 'resourceVersion']);
  if (orphanDependents !== undefined && options.propagationPolicy !== undefined) {
    throw new TroupeError('BAD_REQUEST', 'orphanDependents and propagationPolicy cannot both be set');
  }
  return {
    ...options,
    ...(orphanDependents === true && { propagationPolicy: 'Orphan' }),
    preconditions,
    dryRun,
  };
}

/** Merges the options of the body and the header. Errors: `BAD_REQUEST` if they conflict. */
export function joinOptions(body: Options, header: Options): Options {
  for (const name of Object.keys(body)) {
    if (!(name in header) || JSON.stringify(body[name]) === JSON.stringify(header[name])) continue;
    throw new TroupeError('BAD_REQUEST', `${name} differs between the body and the header of the request`);
  }
  return { ...body, ...header };
}

function quoted(value: unknown): string {
  return String(JSON.stringify(value)).slice(0, 200);
}
