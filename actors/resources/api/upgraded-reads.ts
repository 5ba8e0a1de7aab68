// Keeps a read of a user's kind from showing an object as another release stored it. The host need not have the kind's
// code: a read of one actor asks its owner to upgrade it, and a list or a watch waits for the upgrade of the kind
// (upgrades/kind-upgrade.ts). Nothing would end that wait while releases are mixed, or for a paused actor. A host then
// upgrades what it shows if the kind runs in its process, and otherwise answers with a warning.

import { asTroupeError, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import { poll } from '../../../messaging/retry.ts';
import {
  isReadable,
  parseUpgradeProgress,
  skippedText,
  type UpgradeProgress,
  upgradeProgressOf,
  upgradeText,
} from '../../../schemas/custom/upgrade.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { FieldSelector } from '../../../schemas/field-selector.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { hasHost, recordIn, throwNoLeader } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { checkHosted } from '../registry/hosted-kinds.ts';
import { askToUpgrade, definitionId, storedDefinition } from '../upgrades/actor-upgrade.ts';
import { localKind, type Show, showing } from '../upgrades/shown-records.ts';
import { type ListCriteria, parseListCriteria, selectedKey } from './listing.ts';
import { parseContinueToken } from './paging.ts';
import type { AddressedRequest } from './requests.ts';

/** Shorter than a client's attempt, which it then repeats. */
const HOLD_MS = 2_000;
const POLL_MS = 25;
const REPLICA_MS = 1_000;
/** A replica that does not answer still counts as working for this long after its start or its last report. */
const SILENCE_MS = 15_000;

function progressOf({ view }: VerbHost, { plural, isSelectableByState }: Kind) {
  return isSelectableByState ? upgradeProgressOf(storedDefinition(view, plural)) : undefined;
}

export const CURRENT_READS: ReadonlySet<string> = new Set(['get', 'list', 'watch']);

export interface CurrentRead {
  show?: Show;
  /** It can change until the objects have been read. */
  warning?: string;
  /** For a list from the index, which finds an actor by the fields that it has stored. */
  indexWarning?: string;
}

/** Returns a promise only for a kind that has had several releases. Errors: `UNAVAILABLE`. */
export function beforeCurrentRead(
  host: VerbHost,
  request: AddressedRequest,
): Promise<CurrentRead> | undefined {
  return progressOf(host, request.kind) ? prepare(host, request) : undefined;
}

async function prepare(host: VerbHost, request: AddressedRequest): Promise<CurrentRead> {
  const { kind, address, options, message } = request;
  const { verb, namespace, name } = address;
  const hasVersion = Number(options.resourceVersion ?? 0) > 0;
  if (verb === 'get' ? hasVersion : options.resourceVersionMatch === 'Exact') return {};
  const criteria = verb === 'get' ? undefined : parseListCriteria(kind, namespace, options, name);
  if (criteria?.fields?.some(isAboutRecords)) return {};
  const key = criteria ? selectedKey(kind, criteria) : keyOf(address);
  // A later page belongs to the snapshot of the first, and a watch that resumes gets the upgrade as changes.
  const isStart = verb === 'watch' ? (options.sendInitialEvents ?? !hasVersion) : !options.continue;
  // A request of a flow has a seat, and lists that waited in theirs would keep its writes out.
  const holdMs = message.headers[HEADER.flow] === undefined ? HOLD_MS : 0;
  const warning = !isStart
    ? undefined
    : await (key ? beforeReading(host, kind, idOfKey(key)) : beforeListing(host, kind, criteria!, holdMs));
  const definition = localKind(host.view, kind.plural);
  const progress = progressOf(host, kind);
  if (!definition || !progress) return { warning };
  const isStoredAsShown = isReadable(progress) && progress.skipped === 0;
  if (isStoredAsShown && !warning && !precedesProgress(host, kind, options.continue)) return {};
  // A reader of the former release's replica may expect the newer one.
  const isLatest = definition.release() === progress.release;
  const read: CurrentRead = {
    warning: isLatest ? undefined : warning,
    indexWarning: key ? undefined : warning,
  };
  read.show = showing(host, definition, () => {
    read.warning ??=
      warning ?? `${kind.kind}: some actors cannot be upgraded, and are shown as they are stored`;
  });
  return read;
}

/** An operator asks for these in order to repair an upgrade. */
function isAboutRecords({ field, equal, value }: FieldSelector[number]): boolean {
  return field === 'recordVersion' || (field === 'stuck' && value === String(equal));
}

/** True for a later page of a list that has begun before the last report of progress. */
function precedesProgress({ view }: VerbHost, { plural }: Kind, token: unknown): boolean {
  const { revision = Infinity } = parseContinueToken(token, plural) ?? {};
  return revision < (view.get(keyOf(definitionId(plural)))?.revision ?? 0);
}

/** Resolves to a warning, if any. Errors: `UNAVAILABLE`. */
async function beforeListing(
  host: VerbHost,
  kind: Kind,
  criteria: ListCriteria,
  holdMs: number,
): Promise<string | undefined> {
  const readable = () => {
    const progress = progressOf(host, kind);
    return progress && isReadable(progress) ? progress : undefined;
  };
  let progress = readable() ?? (await progressOfReplica(host, kind));
  if (!progress) return noReplicaText(host, kind);
  if (progress === 'silent') return `${kind.kind}: no replica answers, so some actors may not be upgraded`;
  if (progress.phase === 'MixedReleases')
    return `${kind.kind}: ${upgradeText(progress)}, so some actors may not be upgraded`;
  if (!isReadable(progress)) {
    const ended = await poll(
      { clock: host.world.clock, delayMs: POLL_MS, withinMs: holdMs },
      undefined,
      readable,
    );
    if (!ended) throw upgradingError(kind, progress);
    progress = ended;
  }
  const skipped = skippedText(progress, criteria.namespace);
  return skipped && `${kind.kind}: ${skipped}`;
}

/** Resolves to a warning, if any. Errors: `UNAVAILABLE`. */
async function beforeReading(host: VerbHost, kind: Kind, id: ActorId): Promise<string | undefined> {
  const progress = progressOf(host, kind);
  if (!progress || (isReadable(progress) && progress.skipped === 0)) return undefined;
  const ofOtherRelease = async () => {
    const entry = await host.bucket.get(keyOf(id));
    const record = entry && recordIn(entry);
    return record?.actor.release?.digest === progress.release ? undefined : record;
  };
  // Without the store, the read itself fails, or answers from the view with its own warning.
  const record = await ofOtherRelease().catch(() => undefined);
  if (!record) return undefined;
  let why = record.actor.isPaused ? 'it is paused' : await upgradeOrWhyNot(host, kind, id);
  if (!why && (await ofOtherRelease().catch(throwNoLeader))) why = 'a replica of another release runs it';
  return why && `${kind.kind} "${id.name}" is shown as another release stored it: ${why}`;
}

async function upgradeOrWhyNot(host: VerbHost, kind: Kind, id: ActorId): Promise<string | undefined> {
  try {
    await askToUpgrade(host, id, { onNoResponders: () => checkHosted(host.world.bus, host.subjects, kind) });
    return undefined;
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return undefined;
    if (hasCode(error, 'NO_HOST')) return 'no replica is running';
    const progress = hasCode(error, 'UNAVAILABLE', 'TIMEOUT') && (await progressOfReplica(host, kind));
    if (progress === 'silent') return 'no replica answers';
    if (progress && (progress.phase === 'Pending' || progress.phase === 'Upgrading'))
      throw upgradingError(kind, progress);
    return `its upgrade has failed with ${asTroupeError(error).code}`;
  }
}

/** Undefined if no replica works on the upgrade. Any subscriber to a wildcard makes that a timeout instead. */
async function progressOfReplica(
  host: VerbHost,
  kind: Kind,
): Promise<UpgradeProgress | 'silent' | undefined> {
  const { world, subjects, view } = host;
  try {
    const subject = subjects.upgradeProgress(kind.plural);
    const { data } = await world.bus.request(subject, new Uint8Array(), { timeoutMs: REPLICA_MS });
    return parseUpgradeProgress(Buffer.from(data).toString());
  } catch (error) {
    const reportedAt = view.get(keyOf(definitionId(kind.plural)))?.createdAt ?? 0;
    if (hasCode(error, 'TIMEOUT'))
      return world.clock.now() - reportedAt < SILENCE_MS ? progressOf(host, kind) : 'silent';
    if (hasCode(error, 'UNAVAILABLE') && world.bus.status === 'connected') return undefined;
    throw error;
  }
}

/** Undefined if a replica runs, but does not report progress, as one with a credential of 0.4.0 cannot. */
async function noReplicaText({ world, subjects }: VerbHost, kind: Kind): Promise<string | undefined> {
  if (await hasHost(world.bus, subjects, kind.plural)) return undefined;
  return `${kind.kind}: no replica is running, so some actors may not be upgraded`;
}

/** A client keeps waiting for as long as `details.progress` grows. */
function upgradingError(kind: Kind, progress: UpgradeProgress): TroupeError {
  const details = { progress: progress.checked + progress.upgraded };
  return new TroupeError('UNAVAILABLE', `${kind.kind} is being upgraded: ${upgradeText(progress)}`, {
    details,
  });
}
