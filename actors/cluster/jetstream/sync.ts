// The effects of the JetStream kinds: making a stream or consumer match its object, and deleting it.

import { describeLoss, gapAfter, gapSince, isFromLeader } from '../../../messaging/consumer-positions.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { type Account, type JetStream, jetStreamOf, withMostReplicas } from '../../../messaging/jetstream.ts';
import {
  describePause,
  pausedBy,
  pausedSubjects,
  resumedSubjects,
} from '../../../messaging/paused-subjects.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { causesText, Findings } from '../../../schemas/findings.ts';
import {
  CONSUMER_PAUSED,
  DATA_LOST,
  MAX_DELIVERIES,
  NOTHING_ACKNOWLEDGED,
} from '../../../schemas/jetstream/conditions.ts';
import type { Config } from '../../../schemas/jetstream/config.ts';
import type { JetStreamObject, NatsConsumer } from '../../../schemas/jetstream/kinds.ts';
import { ownerIn, withOwner, withoutOwner } from '../../../schemas/jetstream/ownership.ts';
import { REWIND_TO, START } from '../../../schemas/jetstream/positions.ts';
import { checkReach, type Reach, sourcesOf } from '../../../schemas/jetstream/reach.ts';
import type { EffectScope } from '../../machines/index.ts';
import {
  type ConsumerReading,
  deliveredAndStored,
  exhaustedCount,
  exhaustedMessage,
  isFailing,
  unacknowledgedOf,
} from './halts.ts';
import { lossSince, positionOf, type Reading } from './loss.ts';
import { type JetStreamEvent, READY, type Report } from './machine.ts';
import { canReset, keptStart, startAfter } from './rewind.ts';
import { describeTarget, differences, merged, type Target, targetOf } from './targets.ts';

const MAX_UPSTREAMS = 128;

type Scope = Pick<EffectScope, 'world' | 'cluster' | 'self' | 'view' | 'recordEvent' | 'ask'> & {
  readonly object: JetStreamObject;
};
type Name = Pick<Target, 'stream' | 'consumer'>;

interface SourceInfo {
  readonly name: string;
  readonly lag: number;
  readonly error?: { readonly description: string };
}

interface Info extends ConsumerReading {
  readonly state?: Reading['state'] & { readonly bytes?: number; readonly consumer_count?: number };
  /** It has a name only in a NATS cluster. */
  readonly cluster?: {
    readonly name?: string;
    readonly leader?: string;
    readonly replicas?: readonly unknown[];
  };
  /** Set while the stream is paused. `config` then has the subjects that it had before. */
  readonly pausedBy?: string;
  readonly mirror?: SourceInfo;
  readonly sources?: readonly SourceInfo[];
  readonly num_pending?: number;
}

/** Becomes the reason and message of the condition Ready. */
class NotReady extends Error {
  readonly reason: string;

  constructor(reason: string, message: string) {
    super(message);
    this.reason = reason;
  }
}

export function sync({ last }: { last?: Report }, scope: Scope): Promise<JetStreamEvent> {
  return new Session(scope, last).run((session) => session.apply());
}

export function remove({ last }: { last?: Report }, scope: Scope): Promise<JetStreamEvent> {
  return new Session(scope, last).run((session) => session.remove());
}

/** The calls to JetStream of one reconcile. */
class Session {
  private readonly scope: Scope;
  private readonly target: Target;
  private readonly key: string;
  private readonly generation: number;
  private account: Account | undefined;
  private applied: Report['applied'];
  private state: Report['state'];
  private position: Report['position'];
  private loss: Report['loss'];
  private halts: Report['halts'];
  private exhausted: Report['exhausted'];
  private unacknowledged: Report['unacknowledged'];

  constructor(scope: Scope, last: Report | undefined) {
    this.scope = scope;
    this.target = targetOf(scope.object);
    this.key = keyOf(scope.self);
    this.generation = scope.object.metadata.generation!;
    this.account = scope.object.spec!.account ?? last?.account;
    this.applied = last?.applied;
    this.position = last?.position;
    this.loss = last?.generation === this.generation ? last.loss : undefined;
    this.halts = last?.halts;
    this.exhausted = last?.exhausted;
    this.unacknowledged = last?.unacknowledged;
  }

  private get jetStream(): JetStream {
    return jetStreamOf(this.scope.world.store);
  }

  async run(work: (session: Session) => Promise<JetStreamEvent>): Promise<JetStreamEvent> {
    try {
      this.account ??= (await this.jetStream.hasApplicationAccount()) ? 'Application' : 'Cluster';
      return await work(this);
    } catch (error) {
      const isRefused = hasCode(error, 'INVALID', 'FORBIDDEN');
      const reason = error instanceof NotReady ? error.reason : isRefused ? 'Refused' : 'Unavailable';
      return this.report(reason, (error as Error).message);
    }
  }

  async apply(): Promise<JetStreamEvent> {
    const { cluster, object } = this.scope;
    const what = describeTarget(this.target);
    let info = await this.describe(this.target);
    const place = { account: this.account!, stream: this.target.stream };
    const isCurrent = !info || (await isFromLeader(this.jetStream, place, info));
    if (isCurrent) this.checkForLoss(info);
    if (info) this.checkOwner(info);
    if (info && isCurrent && this.target.consumer) info = await this.rewindIfAsked(info);
    const description = object.spec!.description ?? this.keptDescription(info);
    const marked = withOwner(description, { cluster, key: this.key });
    const startSequence = this.target.config.opt_start_seq as number | undefined;
    const isStartEdited =
      this.applied?.startSequence !== undefined && this.applied.startSequence !== startSequence;
    const start = info && this.isOwn(info) && !isStartEdited ? keptStart(info.config) : undefined;
    const wanted = { ...this.target.config, ...start, description: marked };
    const config = merged({ ...this.target, config: wanted }, info?.config, this.applied?.fields);
    await this.checkReach(config);
    this.state = info && stateOf(info);
    if (
      !info ||
      this.applied?.generation !== this.generation ||
      differences(wanted, info.config).length > 0
    ) {
      const before = info;
      info = await this.saveReplicated(config, before);
      this.position ??= positionOf(info);
      this.recordChange(before);
      const fields = Object.keys(this.target.config);
      this.applied = { generation: this.generation, fields, ...(startSequence && { startSequence }) };
      this.state = stateOf(info);
    }
    if (this.target.consumer) await this.checkForHalts(info);
    const shortfall = await this.raiseReplicas(info);
    if (info.pausedBy) throw new NotReady('DiskFull', describePause(this.target.stream));
    const ignored = differences(wanted, info.config).join(', ');
    if (ignored)
      throw new NotReady(
        'Ignored',
        `JetStream did not apply ${ignored}: the server is too old, or another setting overrides it`,
      );
    const failing = [info.mirror, ...(info.sources ?? [])].find((one) => one?.error);
    if (failing)
      throw new NotReady('SourceFailed', `source "${failing.name}": ${failing.error!.description}`);
    // What is kept in memory is meant to be lost with its server.
    if (this.loss && info.config.storage !== 'memory' && !info.config.mem_storage)
      throw new NotReady(DATA_LOST, `${this.loss.message}: change the spec to acknowledge that`);
    const hasOtherStart =
      start && differences(this.target.config, info.config).some((field) => field in start);
    const remark = hasOtherStart ? `, but keeps its start at sequence ${start.opt_start_seq}` : shortfall;
    return this.report(READY, `${what} matches the spec${remark}`);
  }

  /** Deletes the stream or consumer only if this object manages it. */
  async remove(): Promise<JetStreamEvent> {
    const info = await this.describe(this.target);
    if (info && this.isOwn(info)) await this.request('DELETE', this.target);
    return { type: 'jetstream.removed' };
  }

  private report(reason: string, message: string): JetStreamEvent {
    const { generation, account, applied, state, position, loss, halts, exhausted, unacknowledged } = this;
    const known = {
      ...(account && { account }),
      ...(applied && { applied }),
      ...(state && { state }),
      ...(position && { position }),
      ...(loss && { loss }),
      ...(halts?.length && { halts }),
      ...(exhausted && { exhausted }),
      ...(unacknowledged && { unacknowledged }),
    };
    return { type: 'jetstream.reported', report: { generation, reason, message, ...known } };
  }

  private checkForLoss(info: Info | undefined): void {
    if (!this.applied) return;
    const loss = this.position && lossSince(this.position, info, this.target.consumer !== undefined);
    // While it stays missing, the first message has the sequence that it had reached.
    const isKnown = !info && this.loss && this.position?.sequence === 0;
    if (loss && !isKnown)
      this.loss = { message: `${describeTarget(this.target)} ${loss}`, at: this.scope.world.clock.now() };
    this.position = positionOf(info ?? {});
  }

  /** Resolves to the consumer as it is afterwards. Going back twice only repeats messages. */
  private async rewindIfAsked(live: Info): Promise<Info> {
    const { object, self, recordEvent } = this.scope;
    const { stream } = this.target;
    const asked = object.metadata.annotations?.[REWIND_TO];
    if (asked === undefined) return live;
    if (asked !== START && !/^\d{1,15}$/.test(asked))
      throw new NotReady('Refused', `${REWIND_TO} must be a stream sequence`);
    const gap =
      asked === START
        ? await gapSince(this.jetStream, object as NatsConsumer, { at: this.scope.world.clock.now() })
        : await gapAfter(this.jetStream, { account: this.account!, stream }, live, Number(asked));
    let info = live;
    if (gap?.canRewind) {
      info = await this.moveTo(gap.position, live.config);
      this.position = positionOf(info);
      this.exhausted = 0;
      const message = `${describeTarget(this.target)} continues after sequence ${gap.position}`;
      recordEvent({ type: 'Normal', reason: 'Rewound', message });
    }
    if (gap?.lost)
      recordEvent({
        type: 'Warning',
        reason: 'MessagesLost',
        message: `stream "${stream}" ${describeLoss(gap)}`,
      });
    const path = `/metadata/annotations/${REWIND_TO.replace('/', '~1')}`;
    const patch = [
      { op: 'test', path, value: asked },
      { op: 'remove', path },
    ];
    await this.scope.ask(self, { type: 'object.patch', patch }, { options: { patchType: 'json' } });
    return info;
  }

  private async moveTo(position: number, config: Config): Promise<Info> {
    if (canReset(config)) return this.request('RESET', this.target, { seq: position + 1 });
    await this.request('DELETE', this.target);
    return this.save({ ...config, ...startAfter(position) }, undefined);
  }

  private async checkForHalts(consumer: Info): Promise<void> {
    const what = describeTarget(this.target);
    const counted = exhaustedCount(consumer, this.exhausted);
    const stream = counted > 0 && (await this.describe({ stream: this.target.stream }));
    this.exhausted = stream ? Math.min(counted, deliveredAndStored(consumer, stream)) : 0;
    const nowMs = this.scope.world.clock.now();
    this.unacknowledged = unacknowledgedOf(consumer, this.unacknowledged, nowMs);
    const halt = (type: string, message: string) => {
      const at = this.halts?.find((one) => one.type === type)?.at ?? nowMs;
      return [{ type, message, at }];
    };
    this.halts = [
      ...(consumer.paused
        ? halt(CONSUMER_PAUSED, `${what} is paused until ${consumer.config.pause_until}`)
        : []),
      ...(this.exhausted > 0 ? halt(MAX_DELIVERIES, exhaustedMessage(what, this.exhausted)) : []),
      ...(isFailing(consumer, this.unacknowledged, nowMs)
        ? halt(
            NOTHING_ACKNOWLEDGED,
            `${what} delivers its messages again and again, and no worker acknowledges one`,
          )
        : []),
    ];
  }

  private keptDescription(info: Info | undefined): string {
    return this.applied?.fields.includes('description') ? '' : withoutOwner(info?.config.description);
  }

  private recordChange(before: Info | undefined): void {
    const what = describeTarget(this.target);
    const record = this.scope.recordEvent;
    if (before) {
      if (!this.isOwn(before)) record({ type: 'Normal', reason: 'Adopted', message: `adopted ${what}` });
    } else if (this.applied)
      record({ type: 'Warning', reason: 'Recreated', message: `${what} was missing, and was created again` });
    else record({ type: 'Normal', reason: 'Created', message: `created ${what}` });
  }

  private isOwn({ config }: Info): boolean {
    const { cluster, key } = ownerIn(config.description) ?? {};
    return cluster === this.scope.cluster && key === this.key;
  }

  private checkOwner(info: Info): void {
    if (this.isOwn(info)) return;
    const { object, view } = this.scope;
    const what = describeTarget(this.target);
    const { cluster, key = '' } = ownerIn(info.config.description) ?? {};
    if (cluster && cluster !== this.scope.cluster)
      throw new NotReady(
        'Conflict',
        `the cluster "${cluster}" manages ${what}: remove that from its description`,
      );
    const other = view.get(key)?.record.object;
    if (
      other?.apiVersion === object.apiVersion &&
      describeTarget(targetOf(other as JetStreamObject)) === what
    )
      throw new NotReady(
        'Conflict',
        `${other.kind} ${other.metadata.namespace}/${other.metadata.name} manages ${what}`,
      );
    if (!object.spec!.adopt)
      throw new NotReady(
        'NotAdopted',
        `${what} exists, and was not created for this object: set spec.adopt to manage it`,
      );
  }

  /**
   * Validation has seen only the spec. An adopted stream has further settings, and a stream that this one reads can
   * itself store or copy Troupe's subjects.
   */
  private async checkReach(config: Reach): Promise<void> {
    const refuseReach = (reach: Reach, name: Name) => {
      const findings = new Findings();
      checkReach(reach, '', findings, this.jetStream.ownPrefixes);
      if (!findings.clean)
        throw new NotReady('Forbidden', `${describeTarget(name)}: ${causesText(findings.causes)}`);
    };
    const localSources = (reach: Reach) =>
      sourcesOf(reach).flatMap(([, one]) => (one.external ? [] : one.name));
    refuseReach(config, this.target);
    const upstreams = new Set(this.target.consumer ? [this.target.stream] : localSources(config));
    const direct = new Set(upstreams);
    for (const stream of upstreams) {
      if (upstreams.size > MAX_UPSTREAMS)
        throw new NotReady('Forbidden', `it reads from more than ${MAX_UPSTREAMS} streams`);
      const upstream: Reach | undefined = (await this.describe({ stream }))?.config;
      if (!upstream && direct.has(stream))
        throw new NotReady(
          'StreamNotFound',
          `stream "${stream}" does not exist in the ${this.account} account`,
        );
      refuseReach({ ...upstream, republish: undefined }, { stream });
      for (const name of localSources(upstream ?? {})) upstreams.add(name);
    }
  }

  /** JetStream gives a consumer without `num_replicas` those of its stream, and cannot replicate async writes. */
  private get followsCluster(): boolean {
    const { consumer, config } = this.target;
    return !consumer && !config.num_replicas && config.persist_mode !== 'async';
  }

  /** The number of servers that store the cluster's objects. */
  private async clusterReplicas(): Promise<number> {
    const objects = await this.describe({ stream: `KV_${bucketsOf(this.scope.cluster).objects}` }, 'Cluster');
    return objects ? Math.min(replicasOf(objects), 1 + (objects.cluster?.replicas?.length ?? 0)) : 1;
  }

  private async saveReplicated(config: Config, live: Info | undefined): Promise<Info> {
    if (!this.followsCluster) return this.save(config, live);
    const save = (num_replicas: number) => this.save({ ...config, num_replicas }, live);
    return live ? save(replicasOf(live)) : withMostReplicas(await this.clusterReplicas(), save);
  }

  /**
   * An adopted stream keeps its replicas, like its other settings. A stream that cannot get more still works, so this
   * resolves to a remark for the condition.
   */
  private async raiseReplicas(live: Info): Promise<string> {
    if (!this.followsCluster || !live.cluster?.name || this.scope.object.spec!.adopt) return '';
    const wanted = await this.clusterReplicas();
    if (replicasOf(live) >= wanted) return '';
    try {
      await this.save({ ...live.config, num_replicas: wanted }, live);
      return '';
    } catch (error) {
      if (!hasCode(error, 'INVALID', 'FORBIDDEN')) throw error;
      return `, but has ${replicasOf(live)} of the cluster's ${wanted} replicas: ${(error as Error).message}`;
    }
  }

  private save(config: Config, live: Info | undefined): Promise<Info> {
    const { stream, consumer } = this.target;
    if (consumer) return this.request('DURABLE.CREATE', this.target, { stream_name: stream, config });
    const paused = live?.pausedBy && {
      subjects: pausedSubjects((config as Reach).subjects ?? [], live.pausedBy),
    };
    return this.request(live ? 'UPDATE' : 'CREATE', this.target, { ...config, ...paused });
  }

  private describe(name: Name, account?: Account): Promise<Info | undefined> {
    return this.request('INFO', name, undefined, account).catch((error) => {
      if (hasCode(error, 'NOT_FOUND')) return undefined;
      throw error;
    });
  }

  private async request(
    verb: string,
    { stream, consumer }: Name,
    body?: object,
    account = this.account!,
  ): Promise<Info> {
    const info = (await this.jetStream.manage({ account, verb, stream, consumer, body })) as Info;
    const { subjects }: Reach = info.config ?? {};
    const server = pausedBy(subjects);
    return server
      ? { ...info, config: { ...info.config, subjects: resumedSubjects(subjects) }, pausedBy: server }
      : info;
  }
}

const replicasOf = ({ config }: Info): number => Number(config.num_replicas) || 1;

function stateOf(info: Info): Record<string, number> {
  const { state, mirror, sources = [], num_pending = 0, num_ack_pending = 0, num_redelivered = 0 } = info;
  if (!state) return { lag: num_pending + num_ack_pending, num_pending, num_ack_pending, num_redelivered };
  const { messages = 0, bytes = 0, first_seq = 0, last_seq = 0, consumer_count = 0 } = state;
  const lag = [mirror, ...sources].reduce((sum, one) => sum + (one?.lag ?? 0), 0);
  return { messages, bytes, first_seq, last_seq, consumer_count, lag };
}
