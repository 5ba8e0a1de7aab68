// A host is a runtime whose actors are Kubernetes objects. It adds the registry of kinds, reconciles, Events, the
// inspector and the NATS API.
import { SECRET_PLURAL } from '../../schemas/kind-table.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { asDurable, digestIfIdle, type EventDetails, type MachineHost } from '../machines/index.ts';
import { Runtime } from '../runtime/index.ts';
import { ApiService } from './api/api-service.ts';
import { serveNodeRequests } from './api/node-request-handler.ts';
import { asResource } from './as-resource.ts';
import type { NodeRules } from './definition/node-rules.ts';
import type { SharedRule } from './definition/observation.ts';
import { bucketEventSink, EventRecorder } from './events/event-recorder.ts';
import { type HostBuckets, type OpenBuckets, openBuckets } from './host-buckets.ts';
import type { HostOptions } from './host-options.ts';
import { indexRules } from './index-rules.ts';
import type { CallLog } from './inspect/call-log.ts';
import { Inspector } from './inspect/inspector.ts';
import { type KernelLimits, resolveLimits } from './limits.ts';
import { forgetErasedActors } from './operations/erased-actors.ts';
import { Dispatcher } from './reconcile/dispatcher.ts';
import { Registry } from './registry/registry.ts';
import { KindUpgrade } from './upgrades/kind-upgrade.ts';
import { addLocalKind } from './upgrades/shown-records.ts';

export class Host extends Runtime implements MachineHost {
  declare protected nodeAuthorizer: NodeRules | undefined;
  declare readonly limits: KernelLimits;
  readonly registry: Registry;
  readonly recorder: EventRecorder;
  readonly sharedRule: SharedRule | undefined;
  readonly inspector: Inspector;
  /** @internal */
  callObserver: CallLog | undefined = undefined;
  declare readonly api: ApiService | undefined;
  /** @internal For the host of a user's kind. */
  readonly upgrade: KindUpgrade | undefined;
  /** @internal */
  readonly startingKinds: HostOptions['startingKinds'];
  private readonly options: Pick<HostOptions, 'prepare' | 'nodeEpoch' | 'networks'>;
  private readonly dispatcher: Dispatcher;

  /** Resolves when the host holds its shards and serves. Pass `opened` if the caller has already opened the buckets. */
  static async start(
    options: HostOptions & { readonly mail?: Runtime['mail'] },
    opened?: OpenBuckets,
  ): Promise<Host> {
    const { buckets, settings } = opened ?? (await openBuckets(options));
    const limits = { ...resolveLimits(options.limits), shards: settings.shards };
    const host = new Host({ ...options, limits }, buckets);
    try {
      if (host.upgrade) await host.upgrade.prepare();
      await host.open();
      host.upgrade?.start();
    } catch (error) {
      host.crash();
      throw error;
    }
    return host;
  }

  private constructor(options: HostOptions & { limits: KernelLimits }, buckets: HostBuckets) {
    super({
      ...options,
      ...buckets,
      shardGroup: options.hostedKind,
      secretPlural: SECRET_PLURAL,
      digestIfIdle,
      indexRules,
    });
    const { name, limits, view, bucket } = this;
    const { clock, trace } = this.world;
    this.options = options;
    const source = { component: 'troupe-host', instance: name, inFlight: limits.maxEventWrites };
    this.recorder = new EventRecorder({ ...source, sink: bucketEventSink(buckets.events), clock, trace });
    this.sharedRule = options.sharedRule;
    this.startingKinds = options.startingKinds;
    this.registry = new Registry(options.definitions);
    for (const { kind } of this.registry.all) this.registerKind(kind.plural);
    this.registry.onChange((plural) => this.registerKind(plural));
    this.inspector = new Inspector(this, options.isAllowed);
    this.dispatcher = new Dispatcher(this);
    this.upgrade = this.shardGroup ? new KindUpgrade(this, () => this.heardPeers()) : undefined;
    if (this.shardGroup) addLocalKind(this, asDurable(this.registry.get(this.shardGroup)!));
    const rules = options.nodeRules?.({ view, bucket });
    this.nodeAuthorizer = rules;
    const parts = {
      host: this,
      events: buckets.events,
      inspector: this.inspector,
      isAllowed: options.isAllowed,
    };
    const apiOptions = { ...parts, nodeRules: rules, observe: options.observeRequest };
    this.api = options.serveApi === false ? undefined : new ApiService(apiOptions);
  }

  /** The plural of the user's kind that this host runs. Undefined for a host of the cluster. */
  get hostedKind(): string | undefined {
    return this.shardGroup;
  }

  /** True if another host would take over this one's shards. */
  get hasPeers(): boolean {
    return this.hosts.servingPeers().length > 0;
  }

  protected override hasShardGroup(plural: string): boolean {
    return this.registry.get(plural)?.isHosted === true;
  }

  private registerKind(plural: string): void {
    if (this.shardGroup && plural !== this.shardGroup) return;
    const definition = this.registry.get(plural);
    this.register(plural, definition && asResource(definition, this));
  }

  recordEvent({ kind, apiVersion, metadata }: KubeObject, details: EventDetails): void {
    const { namespace = '', name, uid = '' } = metadata;
    this.recorder.record({ kind, apiVersion, namespace, name, uid }, details);
  }

  nodeEpoch(node: string): number | undefined {
    return this.options.nodeEpoch?.(this.view, node);
  }

  protected override onViewLoaded(): void {
    this.options.prepare?.(this);
    this.dispatcher.start();
    this.inspector.start();
    forgetErasedActors(this, (key) => {
      this.api?.forget(key);
      this.callObserver?.forget(key);
    });
  }

  /** The shard's previous owner may have had changes queued for the actor. */
  protected override onAcquired(key: string): void {
    this.dispatcher.enqueue(key);
  }

  protected override openRequests(): Promise<void> | undefined {
    const shape = { cluster: this.cluster, shards: this.limits.shards, networks: this.options.networks };
    if (this.nodeAuthorizer) serveNodeRequests(this, this.nodeAuthorizer, shape);
    return this.api?.open();
  }

  protected override close(): void {
    this.dispatcher.stop();
    super.close();
  }
}
