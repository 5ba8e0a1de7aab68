// The failures that the page shows, and the repairs that it can request.
import { bulkOperationId, cancelOperation, startOperation } from '../../client/bulk-operations.ts';
import { findFailures } from '../../client/failures.ts';
import { ActorRef } from '../../client/handle.ts';
import type { Client } from '../../client/index.ts';
import { DEFAULT_NAMESPACE } from '../../client/target.ts';
import { type ActorEdit, checkedEdit } from '../../messaging/actor-operations.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { type BulkOperation, bulkOperationKind, doneCount } from '../../schemas/bulk-operation.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kind.ts';
import { exactPlural } from '../../schemas/kind-table.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { checkArgument, fields, mandatory, text } from '../../schemas/options.ts';
import type { FailureReport, OperationRow, Repair } from '../model/protocol.ts';

/** After a search, its result is reused for this many times as long as it took. */
const REUSE_FACTOR = 5;
/** A bulk operation is shown for this long after its end. */
const SHOWN_MS = 600_000;
const MAX_OPERATIONS = 5;

type Actor = ActorRef<KubeObject, { readonly type: string }>;

const REPAIRS: Readonly<Record<Repair, (actor: Actor, edit: ActorEdit) => Promise<unknown>>> = {
  retry: (actor) => actor.retry(),
  cancel: (actor) => actor.cancel(),
  pause: (actor) => actor.pause().then(() => {}),
  resume: (actor) => actor.resume().then(() => {}),
  read: (actor) => actor.edit({}, { dryRun: true }),
  edit: (actor, edit) => actor.edit(edit),
  delete: (actor) => actor.delete().then(() => {}),
  forcedelete: (actor) => actor.forceDelete(),
  erase: (actor) => actor.erase(),
};

/** `body` is `{ verb, edit }`. Errors: `BAD_REQUEST`, and those of the verb. */
export async function repairActor(client: Client, kind: Kind, id: ActorId, body: unknown): Promise<unknown> {
  const { verb, edit } = (body ?? {}) as { verb?: unknown; edit?: unknown };
  if (typeof verb !== 'string' || !Object.hasOwn(REPAIRS, verb))
    throw new TroupeError('BAD_REQUEST', `verb must be one of ${Object.keys(REPAIRS).join(', ')}`);
  // Otherwise a dashboard that may write could delete any object of a cluster.
  if (!kind.isSelectableByState)
    throw new TroupeError('BAD_REQUEST', `${kind.singular} is not a kind from defineKind`);
  const actor: Actor = new ActorRef(client, kind, id);
  return (await REPAIRS[verb as Repair](actor, checkedEdit(edit))) ?? {};
}

/** `body` is `{ kind, cause }`. It resolves when the operation is stored. Errors: `BAD_REQUEST`, `INVALID`. */
export async function retryCause(
  client: Client,
  namespace: string,
  body: unknown,
): Promise<{ name: string }> {
  checkArgument(fields({ kind: mandatory(text), cause: mandatory(text) }), body, 'body');
  const { kind, cause } = body as { kind: string; cause: string };
  const { requester } = client.raw;
  const id = bulkOperationId(
    namespace || DEFAULT_NAMESPACE,
    `retry-${kind.split('.')[0]}-${requester.random.token(8)}`,
  );
  await startOperation(requester, id, { kind, verb: 'retry', cause, allNamespaces: !namespace || undefined });
  return { name: id.name };
}

/** `body` is `{ name }`. Errors: `BAD_REQUEST`, `NOT_FOUND`. */
export async function stopOperation(client: Client, namespace: string, body: unknown): Promise<object> {
  checkArgument(fields({ name: mandatory(text) }), body, 'body');
  await cancelOperation(client.raw.requester, bulkOperationId(namespace, (body as { name: string }).name));
  return {};
}

/** The newest first, without dry runs. Errors: those of a list. */
export async function recentOperations(client: Client, namespace: string): Promise<OperationRow[]> {
  const { items } = await client.list(exactPlural(bulkOperationKind), { namespace });
  const sinceMs = client.clock.now() - SHOWN_MS;
  const startOf = ({ metadata }: BulkOperation) => Date.parse(metadata.creationTimestamp ?? '');
  return (items as BulkOperation[])
    .filter(({ spec, status }) => !spec?.dryRun && !(Date.parse(status?.completionTime ?? '') < sinceMs))
    .sort((left, right) => startOf(right) - startOf(left))
    .slice(0, MAX_OPERATIONS)
    .map((operation) => {
      const {
        metadata: { name, namespace = '' },
        spec,
        status = {},
      } = operation;
      const { kind, verb, cause } = spec!;
      const { phase = 'Selecting', actors = 0, failed = 0, failures: [first] = [] } = status;
      const message = status.message ?? (first && `${first.name}: ${first.message}`);
      const times = {
        startMs: startOf(operation),
        endMs: Date.parse(status.completionTime ?? '') || undefined,
      };
      return {
        name,
        namespace,
        kind,
        verb,
        cause,
        phase,
        actors,
        failed,
        done: doneCount(status),
        message,
        ...times,
      };
    });
}

/** All pages share the search of a namespace, so that many failures are not read without a pause. */
export class FailureSearches {
  readonly #client: Client;
  readonly #searches = new Map<string, { readonly report: Promise<FailureReport>; untilMs: number }>();

  constructor(client: Client) {
    this.#client = client;
  }

  of(namespace: string): Promise<FailureReport> {
    const startMs = performance.now();
    for (const [key, { untilMs }] of this.#searches) if (untilMs <= startMs) this.#searches.delete(key);
    const search = this.#searches.get(namespace) ?? { report: this.#search(namespace), untilMs: Infinity };
    if (!this.#searches.has(namespace)) {
      const endAfter = (factor: number) => () => {
        search.untilMs = performance.now() + factor * (performance.now() - startMs);
      };
      search.report.then(endAfter(REUSE_FACTOR), endAfter(0));
      this.#searches.set(namespace, search);
    }
    return search.report;
  }

  /** Call it after a repair. */
  forget(): void {
    this.#searches.clear();
  }

  async #search(namespace: string): Promise<FailureReport> {
    const atMs = this.#client.clock.now();
    const hidden: string[] = [];
    const options = { namespace: namespace || undefined };
    const failures = await findFailures(this.#client, undefined, options, ({ message }) =>
      hidden.push(message),
    );
    return { atMs, failures, hidden };
  }
}
