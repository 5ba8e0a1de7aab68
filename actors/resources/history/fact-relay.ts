// Copies committed facts from the object store to the stream of facts, on the host that owns the cluster record.
//
// Facts are part of their commit, so a crash cannot separate the two. The last fact in the stream is the relay's
// cursor, and each append expects the stream's last sequence. A second relay, or a retry after a lost acknowledgement,
// therefore cannot duplicate or reorder facts.

import { FactLog } from '../../../messaging/fact-log.ts';
import type { Entry } from '../../../messaging/ports.ts';
import {
  type ActorRecord,
  type CommittedFact,
  cloudEvent,
  clusterId,
  type FactSetting,
  factName,
  factSettingIn,
  factsIn,
  isErasure,
  RecentCache,
  type Runtime,
  recordIn,
} from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { isOutcomeOnly } from './changes.ts';
import { epochStart, storeStart } from './window.ts';

const CHECK_MS = 500;
/** The objects whose last state is remembered for their deletion. That of others is read from their history. */
const MAX_SUMMARIES = 100_000;
const WARN_EVERY_FAILURES = 20;
/** A user's kind can use any fact name. One that is not a valid subject would stall the relay. */
const PUBLISHABLE = /^(?=.{1,256}$)[^\s.*>]+(\.[^\s.*>]+)*$/;

type RelayHost = Runtime & { readonly registry: VerbHost['registry'] };

interface Summary {
  readonly kind: string;
  readonly uid: string;
  readonly state: unknown;
}

export class FactRelay {
  private readonly host: RelayHost;
  private isSupervising = false;
  private relayController: AbortController | undefined;
  private failures = 0;

  constructor(host: RelayHost) {
    this.host = host;
  }

  /** Runs until the host stops. It has no timer and no watch while the stream is off. */
  start(): void {
    this.host.view.onChange(() => void this.supervise(), ['clusters']);
    void this.supervise();
  }

  private async supervise(): Promise<void> {
    const { view, stopped, world, cluster } = this.host;
    if (this.isSupervising) return;
    this.isSupervising = true;
    for (let setting = factSettingIn(view); setting && !stopped.aborted; setting = factSettingIn(view)) {
      if (!this.host.owns(clusterId(cluster))) this.relayController?.abort();
      else if (!this.relayController) void this.runRelay(setting);
      await world.clock.sleep(CHECK_MS, stopped);
    }
    this.relayController?.abort();
    this.isSupervising = false;
  }

  private async runRelay(setting: FactSetting): Promise<void> {
    this.relayController = new AbortController();
    try {
      await this.relay(setting, this.relayController.signal);
    } catch (error) {
      this.failures += 1;
      // One failure is usual when the relay moves to another host.
      if (this.failures % WARN_EVERY_FAILURES === 2)
        this.host.world.trace.log('warn', 'storing facts failed', { message: String(error) });
    }
    this.relayController = undefined;
  }

  private async relay(setting: FactSetting, signal: AbortSignal): Promise<void> {
    const { bucket, objects, cluster, name, world } = this.host;
    const log = new FactLog(world.bus, cluster);
    await log.ensure(setting);
    let { sequence, fact: last } = await log.end();
    const copied = last && {
      key: last.subject,
      revision: last.data.revision,
      createdAt: Date.parse(last.time),
    };
    if (copied) await objects?.expect(copied, 'the stored facts');
    // The entries that have outlived an epoch have new revisions, so only their time shows which are copied.
    const isRenumbered = copied !== undefined && copied.revision < (objects?.epoch.revision ?? 0);
    const start = await epochStart(this.host);
    const fromRevision = Math.max(
      last?.data.revision ?? 0,
      setting.afterRevision + 1,
      // Restored records still hold the facts of their original commits.
      (last ? await storeStart(this.host) : start).revision,
      (await bucket.usage()).firstRevision,
    );
    // A stream whose facts have all expired has no cursor.
    const expiredAt = last ? 0 : world.clock.now() - setting.maxAgeMs;
    const live = new RecentCache<Summary | undefined>(MAX_SUMMARIES);
    for await (const event of bucket.watch({ fromRevision, signal })) {
      if (event.type === 'current' || event.entry.origin || event.entry.createdAt <= expiredAt) continue;
      const { key, revision, createdAt: at, operation } = event.entry;
      if (isRenumbered && revision < start.revision && at <= copied.createdAt) continue;
      const isErased = isErasure(event.entry);
      if (operation === 'delete' && !isErased && isOutcomeOnly(event.entry)) continue;
      const record = recordIn(event.entry);
      let summary = record && summaryOf(record);
      if (operation === 'put') live.set(key, summary, 1);
      else summary = live.has(key) ? live.take(key) : await this.summaryBefore(event.entry);
      if (isErased) summary = this.summaryOfKey(key, summary?.uid);
      if (!summary) continue;
      const facts = record ? factsIn(record) : [{ fact: 'deleted' }];
      const idOf = (one: CommittedFact) => `${key}/${revision}/${factName(one)}`;
      for (const { fact, ...more } of facts.slice(facts.findIndex((one) => idOf(one) === last?.id) + 1)) {
        if (signal.aborted) return;
        if (!PUBLISHABLE.test(fact)) continue;
        const { kind, uid, state } = summary;
        const about = {
          id: idOf({ ...more, fact }),
          source: `troupe/${cluster}/${name}`,
          kind,
          fact,
          subject: key,
          at,
        };
        sequence = await log.append(
          fact,
          cloudEvent({ ...about, data: { uid, state, ...more, revision } }),
          sequence,
        );
        this.failures = 0;
      }
    }
  }

  /** A tombstone has no value, so the object is read from its last version, if that is retained. */
  private async summaryBefore({ key, revision }: Entry): Promise<Summary | undefined> {
    const entry = (await this.host.bucket.history(key)).findLast((one) => one.revision < revision);
    const record = entry && recordIn(entry);
    return entry ? record && summaryOf(record) : this.summaryOfKey(key);
  }

  private summaryOfKey(key: string, uid = ''): Summary | undefined {
    const kind = this.host.registry.get(key.split('.')[0]!)?.kind.kind.toLowerCase();
    return kind ? { kind, uid, state: null } : undefined;
  }
}

/** Undefined for a record without an actor, such as an address allocation. */
function summaryOf({ object, actor }: ActorRecord): Summary | undefined {
  if (!actor.createdBy) return undefined;
  return { kind: String(object.kind).toLowerCase(), uid: object.metadata.uid ?? '', state: actor.value };
}
