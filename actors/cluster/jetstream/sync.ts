// The effects of the JetStream kinds: making a stream or consumer match its object, and deleting it.
//
// The end of its description names the object that manages it. That is the only proof of ownership: it exists on every
// server version, is written in the same request as the stream, and outlives the object and the cluster's store.

import { keyOf } from '../../../messaging/identity.ts';
import { type Account, type JetStream, jetStreamOf } from '../../../messaging/jetstream.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { causesText, Findings } from '../../../schemas/findings.ts';
import type { Config } from '../../../schemas/jetstream/config.ts';
import type { JetStreamObject } from '../../../schemas/jetstream/kinds.ts';
import { checkReach, type Reach, sourcesOf } from '../../../schemas/jetstream/reach.ts';
import type { EffectScope } from '../../machines/index.ts';
import { type JetStreamEvent, READY, type Report } from './machine.ts';
import { describeTarget, differences, merged, type Target, targetOf } from './targets.ts';

const OWNER = / ?\[managed by Troupe: (\S+) (\S+)\]$/;
const MAX_UPSTREAMS = 128;

type Scope = Pick<EffectScope, 'world' | 'cluster' | 'self' | 'view' | 'recordEvent'> & {
  readonly object: JetStreamObject;
};
type Name = Pick<Target, 'stream' | 'consumer'>;

interface SourceInfo {
  readonly name: string;
  readonly lag: number;
  readonly error?: { readonly description: string };
}

interface Info {
  readonly config: Config;
  readonly state?: Readonly<Record<string, number>>;
  readonly mirror?: SourceInfo;
  readonly sources?: readonly SourceInfo[];
  readonly num_pending?: number;
  readonly num_ack_pending?: number;
  readonly num_redelivered?: number;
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

  constructor(scope: Scope, last: Report | undefined) {
    this.scope = scope;
    this.target = targetOf(scope.object);
    this.key = keyOf(scope.self);
    this.generation = scope.object.metadata.generation!;
    this.account = scope.object.spec!.account ?? last?.account;
    this.applied = last?.applied;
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
    if (info) this.checkOwner(info);
    const description = object.spec!.description ?? this.keptDescription(info);
    const marked = `${description} [managed by Troupe: ${cluster} ${this.key}]`.trimStart();
    const wanted = { ...this.target.config, description: marked };
    const config = merged({ ...this.target, config: wanted }, info?.config, this.applied?.fields);
    await this.checkReach(config);
    this.state = info && stateOf(info);
    if (
      !info ||
      this.applied?.generation !== this.generation ||
      differences(wanted, info.config).length > 0
    ) {
      const before = info;
      info = await this.save(config, before !== undefined);
      this.recordChange(before);
      this.applied = { generation: this.generation, fields: Object.keys(this.target.config) };
      this.state = stateOf(info);
    }
    const ignored = differences(wanted, info.config).join(', ');
    if (ignored)
      throw new NotReady(
        'Ignored',
        `JetStream did not apply ${ignored}: the server is too old, or another setting overrides it`,
      );
    const failing = [info.mirror, ...(info.sources ?? [])].find((one) => one?.error);
    if (failing)
      throw new NotReady('SourceFailed', `source "${failing.name}": ${failing.error!.description}`);
    return this.report(READY, `${what} matches the spec`);
  }

  /** Deletes the stream or consumer only if this object manages it. */
  async remove(): Promise<JetStreamEvent> {
    const info = await this.describe(this.target);
    if (info && this.isOwn(info)) await this.request('DELETE', this.target);
    return { type: 'jetstream.removed' };
  }

  private report(reason: string, message: string): JetStreamEvent {
    const { generation, account, applied, state } = this;
    const known = { ...(account && { account }), ...(applied && { applied }), ...(state && { state }) };
    return { type: 'jetstream.reported', report: { generation, reason, message, ...known } };
  }

  private keptDescription(info: Info | undefined): string {
    return this.applied?.fields.includes('description')
      ? ''
      : String(info?.config.description ?? '').replace(OWNER, '');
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
    const [, cluster, key] = OWNER.exec(String(config.description)) ?? [];
    return cluster === this.scope.cluster && key === this.key;
  }

  private checkOwner(info: Info): void {
    if (this.isOwn(info)) return;
    const { object, view } = this.scope;
    const what = describeTarget(this.target);
    const [, cluster, key = ''] = OWNER.exec(String(info.config.description)) ?? [];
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

  private save(config: Config, exists: boolean): Promise<Info> {
    const { stream, consumer } = this.target;
    if (consumer) return this.request('DURABLE.CREATE', this.target, { stream_name: stream, config });
    return this.request(exists ? 'UPDATE' : 'CREATE', this.target, config);
  }

  private describe(name: Name): Promise<Info | undefined> {
    return this.request('INFO', name).catch((error) => {
      if (hasCode(error, 'NOT_FOUND')) return undefined;
      throw error;
    });
  }

  private async request(verb: string, { stream, consumer }: Name, body?: object): Promise<Info> {
    return (await this.jetStream.manage({ account: this.account!, verb, stream, consumer, body })) as Info;
  }
}

function stateOf(info: Info): Record<string, number> {
  const { state, mirror, sources = [], num_pending = 0, num_ack_pending = 0, num_redelivered = 0 } = info;
  if (!state) return { lag: num_pending + num_ack_pending, num_pending, num_ack_pending, num_redelivered };
  const { messages = 0, bytes = 0, first_seq = 0, last_seq = 0, consumer_count = 0 } = state;
  const lag = [mirror, ...sources].reduce((sum, one) => sum + (one?.lag ?? 0), 0);
  return { messages, bytes, first_seq, last_seq, consumer_count, lag };
}
