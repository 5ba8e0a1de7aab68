// The state and the calls of an actor of handlers. Where nothing was recorded, the rows come from its commits.
import type { FieldChange } from '../../messaging/history.ts';
import type { InspectedMethod } from '../../messaging/inspection.ts';
import type { CommittedCall, RecordedCall } from '../../messaging/recorded-call.ts';
import { messageLabel } from '../../schemas/custom/work-names.ts';
import { isPlainObject } from '../../schemas/json.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Commit } from './protocol.ts';

export interface CallRow extends Omit<RecordedCall, 'number' | 'sort' | 'outcome'> {
  readonly id: string;
  readonly sort?: RecordedCall['sort'];
  /** A commit does not tell a result from a refusal, so its row has `committed`. */
  readonly outcome: RecordedCall['outcome'] | 'committed';
  readonly isDerived?: true;
  /** The further events in the same commit. */
  readonly others?: number;
}

const STATE_PATH = '/status/state';
const MAX_CHANGES = 20;
const MAX_TEXT_LENGTH = 200;

/** A definition does not say that its kind has handlers, but the status of each actor shows it. */
export function stateOfHandlers({ status }: KubeObject, kind: Kind): Record<string, unknown> | undefined {
  const { phase, state } = status ?? {};
  return kind.isSelectableByState && (phase === 'idle' || phase === 'running') && isPlainObject(state)
    ? state
    : undefined;
}

export function shortText(text: string): string {
  return text.length > MAX_TEXT_LENGTH ? `${text.slice(0, MAX_TEXT_LENGTH)}…` : text;
}

export function stateChanges(diff: readonly FieldChange[]): Pick<Commit, 'changes' | 'moreChanges'> {
  const all = diff.filter(({ path }) => path.startsWith(`${STATE_PATH}/`));
  if (all.length === 0) return {};
  // The history omits large values.
  const textOf = (value: unknown): string => shortText(JSON.stringify(value) ?? '…');
  const changes = all.slice(0, MAX_CHANGES).map(({ op, path, value, oldValue }) => ({
    path: shortText(path.slice(STATE_PATH.length)),
    before: op === 'add' ? undefined : textOf(oldValue),
    after: op === 'remove' ? undefined : textOf(value),
  }));
  return { changes, moreChanges: all.length - changes.length || undefined };
}

/** `items[0].sku` for `/items/0/sku`. */
export function fieldName(pointer: string): string {
  const parts = pointer
    .split('/')
    .slice(1)
    .map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~'));
  return parts.map((part, at) => (/^\d+$/.test(part) ? `[${part}]` : at > 0 ? `.${part}` : part)).join('');
}

/** Newest first. */
export function callRows(
  recorded: readonly RecordedCall[],
  commits: readonly Commit[],
  methods: readonly InspectedMethod[],
): CallRow[] {
  const sorts = new Map(methods.map(({ name, sort }) => [name, sort]));
  const revisions = new Set(recorded.map(({ revision }) => revision));
  const rows: CallRow[] = [];
  /** The commit that has started the running handler, if it has done nothing else. */
  let start: Commit | undefined;
  /** A handler stores its calls in commits of their own. */
  const pending: CommittedCall[] = [];
  for (const [at, commit] of commits.entries()) {
    const { atMs, revision, state, cause, changes = [], moreChanges } = commit;
    const { name = '', failure, others } = cause;
    const before = commits[at - 1]?.state;
    if (state === 'running' && before !== 'running') start = commit;
    const hasEnded = state === 'idle' && (before === 'running' || sorts.has(name) || failure);
    if (commit.call) pending.push(commit.call);
    if (!hasEnded && state !== 'running') pending.length = 0;
    if (!hasEnded && changes.length === 0) continue;
    const work = failure?.name ?? cause.work;
    const first = work && start?.cause.name === work ? start : undefined;
    start = undefined;
    const parts = pending.splice(0);
    if (revisions.has(revision)) continue;
    const method = work ?? messageLabel(name || cause.type);
    const { from, user } = (first ?? commit).cause;
    rows.push({
      id: `commit ${revision}`,
      isDerived: true,
      method,
      sort: sorts.get(method),
      atMs: first?.atMs ?? atMs,
      tookMs: first && atMs - first.atMs,
      outcome: failure ? 'failed' : 'committed',
      error: failure?.message,
      from: (first ?? commit).call?.from ?? from ?? (user && 'api'),
      user,
      revision,
      others,
      changes,
      moreChanges,
      caused: parts.flatMap(({ caused }) => caused),
      moreCaused: parts.reduce((sum, { moreCaused = 0 }) => sum + moreCaused, 0),
    });
  }
  for (const call of recorded) rows.push({ ...call, id: `${call.atMs} ${call.number}` });
  return rows.sort((left, right) => left.atMs - right.atMs).reverse();
}
