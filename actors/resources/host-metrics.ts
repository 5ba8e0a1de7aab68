// Serves a host's metrics on NATS. Gauges are computed at the scrape, and cover only the actors that this host owns, so
// that their sum over all hosts is the cluster's.
import { idOfKey } from '../../messaging/identity.ts';
import {
  type Family,
  family,
  LabeledCounter,
  processFamilies,
  single,
} from '../../messaging/telemetry/metrics.ts';
import { respondMetrics } from '../../messaging/telemetry/scrape.ts';
import { OVERDUE_MS } from '../../schemas/custom/failures.ts';
import { type ActorCounts, succeedsWithin, type ViewEntry, WriteFailures } from '../runtime/index.ts';
import { ActorStates, firstDeadline, type Summary, summaryOf } from './actor-states.ts';
import { addSharedFailures, expiryFamily } from './failure-metrics.ts';
import type { Host } from './host.ts';

/** Records decoded in one turn of the event loop. */
const DECODED_PER_TURN = 200;
/** A scrape omits the store's size after this timeout, because metrics matter most when JetStream is unhealthy. */
const USAGE_MS = 2_000;

const COUNTERS: readonly (readonly [keyof ActorCounts, string, string])[] = [
  ['messages', 'messages_total', 'Messages that actors have processed.'],
  ['commits', 'commits_total', 'Records that actors have written or deleted.'],
  ['conflicts', 'commit_conflicts_total', 'Commits that lost the compare-and-set.'],
  ['quarantines', 'quarantines_total', 'Times that an actor was quarantined.'],
  ['deadLetters', 'dead_letters_total', 'Messages that were published as dead letters.'],
];

/** The sorts of failed work that an actor's owner counts. */
const OWN_SORTS = ['failed', 'failing', 'stuck', 'overdue'] as const;
const NO_ACTOR: Summary = { state: '', isQuarantined: false, isStuck: false, dueAt: Infinity };

/** A view entry never changes, so only new revisions are decoded. */
const summaries = new WeakMap<ViewEntry, Summary>();
const statesByHost = new WeakMap<Host, Map<string, ActorStates>>();

/** `hosts` are the kernels of one process, which share a name. Serves until the first of them stops. */
export function serveHostMetrics(
  hosts: readonly Host[],
  name = hosts[0]!.name,
  otherFamilies = async (): Promise<Family[]> => [],
): void {
  const { world, subjects, stopped } = hosts[0]!;
  if (stopped.aborted) return;
  let collecting: Promise<Family[]> | undefined;
  const collect = () => {
    collecting ??= Promise.all([hostFamilies(hosts), otherFamilies()])
      .then((families) => families.flat())
      .finally(() => {
        collecting = undefined;
      });
    return collecting;
  };
  const open = [
    world.bus.subscribe(subjects.hostMetrics(name), (message) => void respondMetrics(message, collect)),
    world.bus.subscribe(subjects.metricsHosts, (message) => message.respond(Buffer.from(name))),
  ];
  stopped.addEventListener('abort', () => {
    for (const subscription of open) subscription.unsubscribe();
  });
}

export async function hostFamilies(hosts: readonly Host[]): Promise<Family[]> {
  const failures = new LabeledCounter('resource', 'sort');
  const served = hosts.map(({ hostedKind }) => hostedKind);
  const [store, actors] = await Promise.all([
    storeFamilies(hosts[0]!),
    Promise.all(hosts.map((host) => actorFamilies(host, failures))),
    addSharedFailures(hosts[0]!, served, failures),
  ]);
  const failed = family('gauge', 'failures', 'Failed work, by its sort.', failures.samples);
  const isFailing = WriteFailures.of(hosts[0]!).warning !== undefined;
  const audit = hosts[0]!.world.audit?.families() ?? [];
  return [
    ...hosts.flatMap(kernelFamilies),
    expiryFamily(hosts[0]!),
    ...hosts.flatMap(upgradeFamilies),
    ...actors.flat(),
    failed,
    single(
      'gauge',
      'store_writes_failing',
      'Whether the writes of this process keep failing.',
      Number(isFailing),
    ),
    ...store,
    ...audit,
    ...processFamilies(),
  ];
}

function kernelFamilies({ catalog, api, hostedKind, shardCount, shardEvents, limits }: Host): Family[] {
  const [active, depth] = [new LabeledCounter('resource'), new LabeledCounter('resource')];
  const counts = [...catalog.counts].filter(([, { messages }]) => messages > 0);
  for (const [resource] of counts) for (const tally of [active, depth]) tally.add([resource], 0);
  for (const activation of catalog.all) {
    active.add([activation.id.plural]);
    depth.add([activation.id.plural], activation.workload.mailbox);
  }
  const labels = { group: hostedKind ?? 'cluster' };
  return [
    ...(api?.telemetry.requests.families('api', 'the NATS API') ?? []),
    ...(api?.gate.control.families('api') ?? []),
    ...COUNTERS.map(([field, name, help]) => {
      const samples = counts.map(([resource, own]) => ({ labels: { resource }, value: own[field] }));
      return family('counter', name, help, samples);
    }),
    family('gauge', 'activations', 'Actors in memory.', active.samples),
    family('gauge', 'mailbox_depth', 'Messages that wait in mailboxes.', depth.samples),
    family('gauge', 'shards_held', 'Shards that this host holds.', [{ labels, value: shardCount }]),
    family('counter', 'shards_lost_total', 'Shards that other hosts took without a handover.', [
      { labels, value: shardEvents.lost },
    ]),
    family('counter', 'shard_pauses_total', 'Times that this host paused after late heartbeats.', [
      { labels, value: shardEvents.pauses },
    ]),
    family('gauge', 'shards', 'Shards that the hosts share.', [{ labels, value: limits.shards }]),
  ];
}

/** Each replica of a kind reports the same values, so aggregate them with `max`. */
function upgradeFamilies({ upgrade, hostedKind }: Host): Family[] {
  const progress = upgrade?.progress;
  const gauge = (name: string, help: string, value: number | undefined) =>
    family('gauge', name, help, value === undefined ? [] : [{ labels: { resource: hostedKind! }, value }]);
  const isRunning = progress && Number(progress.phase !== 'Complete');
  return [
    gauge('upgrade_in_progress', "Whether a kind's actors are being upgraded.", isRunning),
    gauge(
      'upgrade_checked_actors',
      'Actors that the current pass of the upgrade has read.',
      progress?.checked,
    ),
    gauge('upgrade_skipped_actors', 'Paused or failing actors that are not upgraded.', progress?.skipped),
  ];
}

async function actorFamilies(host: Host, failures: LabeledCounter): Promise<Family[]> {
  const [actors, quarantined] = [new LabeledCounter('resource', 'state'), new LabeledCounter('resource')];
  const stuck = new LabeledCounter('resource');
  const lateAt = host.world.clock.now() - OVERDUE_MS;
  const count = (plural: string, summary: Summary, isWhole: boolean) => {
    // A count without the omitted actors would be wrong.
    if (isWhole) actors.add([plural, summary.state]);
    quarantined.add([plural], summary.isQuarantined ? 1 : 0);
    if (!host.hostedKind) return;
    stuck.add([plural], summary.isStuck ? 1 : 0);
    const sort = summary.failure ?? (summary.dueAt <= lateAt && !summary.isPaused ? 'overdue' : undefined);
    if (sort) failures.add([plural, sort]);
  };
  if (host.hostedKind) for (const sort of OWN_SORTS) failures.add([host.hostedKind, sort], 0);
  for (const [key, waiting] of host.view.idle.waiting) {
    const id = firstDeadline(waiting) <= lateAt && !host.view.get(key) && idOfKey(key);
    if (id && id.plural === host.hostedKind && host.hasLease(id)) failures.add([id.plural, 'overdue']);
  }
  for (const [plural, states] of await unfollowedStates(host)) {
    if (states.isLarge) count(plural, NO_ACTOR, false);
    for (const summary of states.summaries) count(plural, summary, !states.isLarge);
  }
  let decoded = 0;
  for (const entry of [...host.view.everything()]) {
    const id = idOfKey(entry.key);
    if (!host.hasLease(id) || !host.registry.get(id.plural) || !host.view.follows(id.plural)) continue;
    let summary = summaries.get(entry);
    if (!summary) {
      if (++decoded % DECODED_PER_TURN === 0) await host.world.clock.sleep(0);
      summary = summaryOf(entry.record);
      summaries.set(entry, summary);
      entry.compact();
    }
    count(id.plural, summary, host.view.idle.isWhole(id.plural));
  }
  return [
    family('gauge', 'actors', 'Actors by the state of their machine.', actors.samples),
    family('gauge', 'actors_quarantined', 'Actors that are quarantined.', quarantined.samples),
    family('gauge', 'actors_stuck', 'Actors that have the Stuck condition.', stuck.samples),
  ];
}

/** Without the kinds that cannot be read in time. Their reads continue, for the next scrape. */
async function unfollowedStates(host: Host): Promise<[plural: string, ActorStates][]> {
  const { registry, view, hostedKind, world } = host;
  const own = hostedKind
    ? [hostedKind]
    : registry.all.flatMap((one) => (one.isHosted ? [] : one.kind.plural));
  const all = statesByHost.get(host) ?? new Map<string, ActorStates>();
  statesByHost.set(host, all);
  const found: [string, ActorStates][] = [];
  const read = async (plural: string) => {
    const states = all.get(plural) ?? new ActorStates(host, plural);
    all.set(plural, states);
    if (await succeedsWithin(world.clock, USAGE_MS, states.update())) found.push([plural, states]);
  };
  await Promise.all(own.filter((plural) => !view.follows(plural)).map(read));
  return found.filter(([plural]) => !view.follows(plural));
}

async function storeFamilies({
  bucket,
  world,
  view,
  hostedKind,
  auditCounts,
  losses,
}: Host): Promise<Family[]> {
  if (hostedKind) return [];
  const done = new AbortController();
  const usage = await Promise.race([
    Promise.all([bucket.usage().catch(() => undefined), losses.refresh()]).then(([found]) => found),
    world.clock.sleep(USAGE_MS, done.signal),
  ]);
  done.abort();
  const repairs = Object.entries(auditCounts.repairs).map(([fault, value]) => ({ labels: { fault }, value }));
  const always = [
    single('gauge', 'store_up', 'Whether the store responded during this scrape.', usage ? 1 : 0),
    single('gauge', 'store_revision', 'The newest revision that this host has seen.', view.revision),
    single('gauge', 'store_lost_bytes', 'Bytes that the NATS server has dropped as damaged.', losses.bytes),
    single('counter', 'index_audits_total', 'Audits of the index that have finished.', auditCounts.audits),
    family('counter', 'index_repairs_total', 'Entries of the index that an audit has repaired.', repairs),
  ];
  if (!usage) return always;
  return [
    ...always,
    single('gauge', 'store_size_bytes', 'Size of the object bucket, with history.', usage.sizeBytes),
    single('gauge', 'store_entries', 'Entries of the object bucket, with history.', usage.entries),
    single(
      'gauge',
      'store_removed_entries',
      'Removed entries that nats-server still tracks.',
      usage.removed ?? 0,
    ),
  ];
}
