// Starts a complete host: the kernel with all built-in kinds, the initial namespaces and the handlers for node
// requests.

import { withinAccount } from '../messaging/account-needs.ts';
import { type ActorId, keyOf } from '../messaging/identity.ts';
import type { Bucket } from '../messaging/ports.ts';
import { exponential, onCodes, retryUntilAborted } from '../messaging/retry.ts';
import { isUnanswered, whileProgressing } from '../messaging/start-up.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import type { Family } from '../messaging/telemetry/metrics.ts';
import { KINDS } from '../schemas/built-in-kinds.ts';
import { DEVICE_KINDS } from '../schemas/device-resources.ts';
import { hasCode } from '../schemas/errors.ts';
import { leaseKind } from '../schemas/lease.ts';
import type { KubeObject } from '../schemas/object.ts';
import { DNS_SERVICE } from '../schemas/service/dns-service.ts';
import { FALLBACK_CLASS } from '../schemas/volume/default-class.ts';
import { podTemplateKind } from '../schemas/workload/template-kind.ts';
import { auditNatsRequest } from './access/audit/nats-api.ts';
import { grantFor } from './access/authorizer.ts';
import { CertificateSigningRequest } from './access/certificates/actor.ts';
import { FLOW_CONTROL_DEFINITIONS } from './access/flow-control.ts';
import { nodeEpoch } from './access/node-authorizer/node-epoch.ts';
import { nodeRules } from './access/node-authorizer/rules.ts';
import { RBAC_DEFINITIONS, RoleBinding } from './access/roles.ts';
import { AccessService } from './access/service.ts';
import { ServiceAccount } from './access/service-account/actor.ts';
import { defaultAccount } from './access/service-account/namespace-defaults.ts';
import { k3sClasses } from './admission/k3s-classes.ts';
import { LimitRange } from './admission/limit-range.ts';
import { ADMISSION_POLICIES } from './admission/policies/policies.ts';
import { PriorityClass, SYSTEM_PRIORITY_CLASSES } from './admission/priority/actor.ts';
import { ResourceQuota } from './admission/quota/actor.ts';
import { RuntimeClass } from './admission/runtime-class.ts';
import { WEBHOOK_CONFIGURATIONS } from './admission/webhooks/webhooks.ts';
import { apiOnly } from './api-only.ts';
import { APIService } from './cluster/api-service/api-service.ts';
import { ConfigMap, Secret } from './cluster/configuration/actor.ts';
import { CustomResourceDefinition } from './cluster/definitions/actor.ts';
import { registerCustomKinds } from './cluster/definitions/registration.ts';
import { garbageCollection } from './cluster/garbage-collector.ts';
import { JETSTREAM_DEFINITIONS } from './cluster/jetstream/actor.ts';
import { backlogAdmission } from './cluster/jetstream/admission.ts';
import { consumerFamilies } from './cluster/jetstream/metrics.ts';
import { INITIAL_NAMESPACES, namespaceActor } from './cluster/namespace.ts';
import { GARBAGE_COLLECTOR, type OptionalController, withoutController } from './disabled-controllers.ts';
import { nodeActor } from './node/actor.ts';
import { LIVENESS, type LivenessLimits } from './node/liveness.ts';
import { nodeFamilies } from './node/metrics.ts';
import { Pod } from './pod/actor.ts';
import { PodDisruptionBudget } from './pod/disruption/actor.ts';
import {
  type ActorDefinition,
  type AdmissionPlugin,
  admissionOf,
  FactRelay,
  Host,
  type HostOptions,
  KERNEL_LIMITS,
  openBuckets,
  passiveActor,
  reconciledKinds,
  serveHostMetrics,
} from './resources/index.ts';
import {
  Compactor,
  checkedFactRetention,
  checkedRetention,
  type Retention,
  saveFactSetting,
  untilNameIsFree,
} from './runtime/index.ts';
import { serviceActor } from './service/actor.ts';
import {
  initialRanges,
  networksOf,
  SERVICE_RANGES,
  type ServiceRanges,
  storedRanges,
} from './service/cluster-ranges.ts';
import { EndpointSlice, Endpoints } from './service/endpoints/actor.ts';
import { Ingress, IngressClass } from './service/ingress.ts';
import { kubernetesService } from './service/kubernetes-service.ts';
import { POOL_KEY, poolConfig, poolTextIn } from './service/load-balancer/config.ts';
import { NetworkPolicy } from './service/network-policy/actor.ts';
import { serviceCidrDefinitions } from './service/service-cidr.ts';
import { namespacesInUse, untilStandaloneStopped } from './user-kinds/adoption.ts';
import { checkKindsBeforeAdoption } from './user-kinds/adoption-check.ts';
import { BulkOperation } from './user-kinds/bulk/actor.ts';
import { DeadLetter } from './user-kinds/dead-letters/actor.ts';
import { HostedCollector } from './user-kinds/hosting/hosted-collector.ts';
import { HostingService } from './user-kinds/hosting/hosting-service.ts';
import { type KindHosts, startKindHosts } from './user-kinds/kind-hosts.ts';
import { PersistentVolumeClaim } from './volume/claim/actor.ts';
import { snapshotFamilies } from './volume/claim/snapshot-metrics.ts';
import { StorageClass } from './volume/class.ts';
import { CSI_DEFINITIONS } from './volume/csi-objects.ts';
import { PersistentVolume } from './volume/persistent-volume/actor.ts';
import { VolumeSnapshotClass } from './volume/repository/actor.ts';
import { VolumeSnapshot } from './volume/snapshot/actor.ts';
import { VolumeSnapshotContent } from './volume/snapshot-content/actor.ts';
import { HorizontalPodAutoscaler } from './workload/autoscaler/actor.ts';
import { CronJob } from './workload/cronjob/actor.ts';
import { DaemonSet } from './workload/daemonset/actor.ts';
import { Deployment } from './workload/deployment/actor.ts';
import { Job } from './workload/job/actor.ts';
import { ReplicaSet, ReplicationController } from './workload/replicaset/actor.ts';
import { ControllerRevisions } from './workload/revisioned-set/history.ts';
import { StatefulSet } from './workload/statefulset/actor.ts';

/** The definitions of all built-in kinds, with the default Service ranges. */
export const DEFINITIONS: readonly ActorDefinition[] = definitionsFor(SERVICE_RANGES);

function definitionsFor(
  ranges: ServiceRanges,
  liveness: LivenessLimits = LIVENESS,
  defaultPool?: string,
): readonly ActorDefinition[] {
  return [
    Pod,
    nodeActor(networksOf(ranges).podNetwork, liveness),
    namespaceActor(kubernetesService(ranges)),
    ConfigMap,
    Secret,
    ServiceAccount,
    PodDisruptionBudget,
    PriorityClass,
    serviceActor(ranges, defaultPool),
    Endpoints,
    EndpointSlice,
    Ingress,
    IngressClass,
    passiveActor(leaseKind),
    passiveActor(podTemplateKind),
    ...WEBHOOK_CONFIGURATIONS,
    ...ADMISSION_POLICIES,
    APIService,
    ...FLOW_CONTROL_DEFINITIONS,
    CertificateSigningRequest,
    RuntimeClass,
    ...serviceCidrDefinitions(ranges),
    ...DEVICE_KINDS.map(passiveActor),
    Deployment,
    ReplicaSet,
    ReplicationController,
    DaemonSet,
    Job,
    StatefulSet,
    ControllerRevisions,
    CronJob,
    { ...HorizontalPodAutoscaler, admission: backlogAdmission },
    LimitRange,
    NetworkPolicy,
    ResourceQuota,
    PersistentVolume,
    PersistentVolumeClaim,
    StorageClass,
    ...CSI_DEFINITIONS,
    VolumeSnapshot,
    VolumeSnapshotContent,
    VolumeSnapshotClass,
    ...RBAC_DEFINITIONS,
    CustomResourceDefinition,
    DeadLetter,
    BulkOperation,
    ...JETSTREAM_DEFINITIONS,
  ];
}

export interface StartHostOptions
  extends Omit<
    HostOptions,
    'definitions' | 'networks' | 'sharedRule' | 'isAllowed' | 'hostedKind' | 'keptKinds' | 'view' | 'prepare'
  > {
  /** The host runs these kinds besides the built-in ones. Default: none. */
  readonly definitions?: readonly ActorDefinition[];
  /**
   * Objects of these built-in kinds are only stored. The list must be the same for every host that ever opens the
   * store. Default: none.
   */
  readonly disabledControllers?: readonly OptionalController[];
  /**
   * If true, the host runs no controller and no garbage collection. The value must be the same for every host that ever
   * opens the store. Default: false.
   */
  readonly apiOnly?: boolean;
  /** @internal Runs in addition to the built-in admission plugins. */
  readonly extraPlugin?: AdmissionPlugin;
  /** @internal The metrics of the host's computer. */
  readonly computerFamilies?: () => Promise<Family[]>;
  /** @internal The plurals of the built-in kinds to start. Default: all. */
  readonly builtInKinds?: readonly string[];
  /**
   * Sets the timing of the checks of nodes' heartbeats. By default, the host checks every second, and a node is
   * lost after 40 seconds of silence.
   */
  readonly liveness?: Partial<LivenessLimits>;
  /**
   * Services and pods get their addresses and ports from these ranges. The first host fixes them, and one with other
   * ranges gets `CONFLICT`. The defaults are those of `startCluster`.
   */
  readonly services?: Partial<ServiceRanges>;
  /**
   * Load balancers get their IPs from these comma-separated CIDRs or ranges, unless the cluster has a pool already.
   * Default: no pool.
   */
  readonly loadBalancerPool?: string;
  /** @internal The pool while the cluster has none. Unlike `loadBalancerPool`, it is not stored. */
  readonly defaultPool?: string;
  /** @internal If true, the host creates the Service `kube-dns` when it starts, unless one exists. */
  readonly hasDnsService?: boolean;
  /** If true, a new cluster gets a default local-path StorageClass. Default: false. */
  readonly defaultStorageClass?: boolean;
  /** Changes how much history the whole cluster keeps. Default: the stored setting. */
  readonly historyRetention?: Retention;
  /**
   * The cluster stores facts in a JetStream stream, up to this age and size. `{}` keeps 24 hours and 256 MiB. By
   * default, the stored setting stays, which in a new cluster is off.
   */
  readonly factRetention?: Retention | false;
}

export interface RunningHost extends AsyncDisposable {
  readonly kernel: Host;
  /** The address and port ranges that the cluster was created with. */
  readonly ranges: ServiceRanges;
  /** Hands its actors over to the other hosts, then stops. */
  stop(): Promise<void>;
  /** Stops immediately without a handover, to simulate a crash. */
  crash(): void;
}

/** The built-in kinds as the users' kinds in a host's process see them: with admission, and without actors. */
const WITH_LOCAL_ADMISSION: readonly ActorDefinition[] = [
  ...KINDS.map(passiveActor),
  ...WEBHOOK_CONFIGURATIONS,
  ...ADMISSION_POLICIES,
  RoleBinding,
  ResourceQuota,
];

const isHosted = (definition: ActorDefinition) => definition.isHosted;

function builtInDefinitions(ranges: ServiceRanges, options: StartHostOptions): ActorDefinition[] {
  const { liveness, disabledControllers, extraPlugin, builtInKinds, apiOnly: isApiOnly } = options;
  const all = definitionsFor(ranges, { ...LIVENESS, ...liveness }, options.defaultPool);
  const started = builtInKinds ? all.filter(({ kind }) => builtInKinds.includes(kind.plural)) : all;
  return started.map((definition) => {
    // A plugin names the kinds that it admits, so any definition can carry it.
    if (extraPlugin && definition === RuntimeClass)
      return { ...definition, admission: [...admissionOf(definition), extraPlugin] };
    if (isApiOnly) return apiOnly(definition);
    if (definition === StorageClass) return { ...definition, admission: [k3sClasses] };
    const isDisabled = disabledControllers?.some((name) => name === definition.kind.kind);
    return isDisabled ? withoutController(definition) : definition;
  });
}

/** Starts a host; resolves when it serves the API and holds its share of the actors. */
export function startHost(options: StartHostOptions): Promise<RunningHost> {
  return options.isStoreExternal
    ? withinAccount(options.world, options, () => start(options))
    : start(options);
}

/** The setting applies to the whole cluster, so a host that is refused for its name must not change it. */
async function saveFacts(
  { world, cluster, name, limits: given }: StartHostOptions,
  objects: Bucket,
  facts: Retention | false,
): Promise<void> {
  const limits = { ...KERNEL_LIMITS, leaseMs: given?.leaseMs ?? KERNEL_LIMITS.leaseMs };
  await untilNameIsFree({ ...world, subjects: subjectsOf(cluster), host: name, limits });
  await saveFactSetting(world.bus, objects, cluster, facts);
}

async function start(options: StartHostOptions): Promise<RunningHost> {
  const pool = options.loadBalancerPool === undefined ? undefined : poolConfig(options.loadBalancerPool);
  const retention = checkedRetention(options.historyRetention);
  const facts = checkedFactRetention(options.factRetention);
  const store = { waitingFor: 'the store', retryIf: onCodes('TIMEOUT', 'UNSURE') };
  const defaults = { services: initialRanges(options.services) };
  const given = options.definitions ?? [];
  await checkKindsBeforeAdoption({ ...options, definitions: given.filter(isHosted), storesFacts: !!facts });
  const opened = await whileProgressing(options.world, store, () => openBuckets(options, defaults));
  const ranges = storedRanges(opened.settings, options.cluster, options.services);
  if (opened.settings.standalone) await untilStandaloneStopped(options);
  if (facts !== undefined) await saveFacts(options, opened.buckets.objects, facts);
  const definitions = [...builtInDefinitions(ranges, options), ...given.filter((one) => !isHosted(one))];
  const collects = !options.apiOnly && !options.disabledControllers?.includes(GARBAGE_COLLECTOR);
  const collector = collects ? new HostedCollector(garbageCollection()) : undefined;
  const kernel = await Host.start(
    {
      nodeRules,
      nodeEpoch,
      isAllowed: grantFor,
      observeRequest: options.world.audit && auditNatsRequest,
      sharedRule: collector?.rule,
      prepare: registerCustomKinds,
      ...options,
      definitions,
      keptKinds: reconciledKinds(given),
      networks: networksOf(ranges),
    },
    opened,
  );
  const compactor = new Compactor(kernel, retention);
  kernel.stopped.addEventListener('abort', () => compactor.stop());
  new FactRelay(kernel).start();
  new AccessService(kernel).start();
  collector?.start(kernel);
  const hosting = new HostingService(kernel, opened);
  hosting.start();
  let kinds: KindHosts;
  try {
    const { view, stopped } = kernel;
    const step = (waitingFor: string) => ({
      waitingFor,
      progress: () => `${view.revision} ${kernel.shardCount}`,
      retryIf: (error: unknown) => isUnanswered(error) && !stopped.aborted,
    });
    const isNew = view.count('namespaces') === 0 && !options.apiOnly;
    await whileProgressing(options.world, step('the initial objects'), () =>
      createInitialObjects(kernel, ranges, pool, { ...options, isNew }),
    );
    const hosted = {
      ...options,
      definitions: given.filter(isHosted),
      view,
      kernel,
      builtIn: WITH_LOCAL_ADMISSION,
    };
    kinds = await whileProgressing(options.world, step('the hosted kinds'), () => startKindHosts(hosted));
  } catch (error) {
    await kernel.stop();
    throw error;
  }
  kernel.stopped.addEventListener('abort', kinds.crash);
  serveHostMetrics([kernel, ...kinds.hosts], kernel.name, () => otherFamilies(kernel, options));
  const stop = () =>
    Promise.all([kinds.stop(), hosting.drain()])
      .then(() => {})
      .finally(() => kernel.stop());
  const crash = () => kernel.crash();
  return { kernel, ranges, stop, crash, [Symbol.asyncDispose]: stop };
}

/**
 * Creates the objects that every cluster starts with, unless they exist. In the warning about the load balancer pool,
 * `wanted` is the configured pool and `is` the stored one.
 */
async function createInitialObjects(
  { router, view, world, stopped }: Host,
  ranges: ServiceRanges,
  pool: KubeObject | undefined,
  { defaultStorageClass, hasDnsService, isNew }: StartHostOptions & { readonly isNew: boolean },
): Promise<void> {
  const namespace = (name: string) => ({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } });
  const create = async (plural: string, body: KubeObject) => {
    const { name, namespace = '' } = body.metadata;
    const id: ActorId = { plural, namespace, name };
    if (view.get(keyOf(id)) !== undefined) return;
    try {
      await router.ask(id, { type: 'object.create', body }, { from: 'host' });
    } catch (error) {
      if (!hasCode(error, 'ALREADY_EXISTS')) throw error;
    }
  };
  if (isNew && defaultStorageClass) await create('storageclasses', FALLBACK_CLASS);
  // The initial namespaces come last, so that a host continues an adoption that was interrupted.
  if (!view.get(keyOf({ plural: 'namespaces', namespace: '', name: 'kube-system' }))) {
    for (const name of namespacesInUse(view))
      if (!INITIAL_NAMESPACES.includes(name)) await create('namespaces', namespace(name));
  }
  await Promise.all([
    ...INITIAL_NAMESPACES.map((name) => create('namespaces', namespace(name))),
    ...SYSTEM_PRIORITY_CLASSES.map((body) => create('priorityclasses', body)),
  ]);
  await Promise.all([
    create('services', kubernetesService(ranges)),
    ...(isNew ? INITIAL_NAMESPACES : []).map((name) => create('serviceaccounts', defaultAccount(name))),
  ]);
  if (hasDnsService) {
    const onRetry = (error: unknown) =>
      world.trace.log('warn', 'the Service kube-dns cannot be created yet', { message: String(error) });
    // In the background: a webhook, a quota or a full range can refuse it, and the host must start nevertheless.
    const policy = { clock: world.clock, delayMs: exponential(1_000, 600_000), onRetry };
    void retryUntilAborted(policy, stopped, () => create('services', DNS_SERVICE));
  }
  if (pool === undefined) return;
  await create('configmaps', pool);
  const [wanted, is] = [poolTextIn(pool), poolTextIn(view.get(POOL_KEY)?.record.object)];
  if (is === undefined || is === wanted) return;
  world.trace.log('warn', 'ignoring the configured load balancer pool: its ConfigMap takes precedence', {
    wanted,
    is,
  });
}

/** The metrics that describe single objects, and those of the computer. */
async function otherFamilies(host: Host, { computerFamilies }: StartHostOptions): Promise<Family[]> {
  const computer = (await computerFamilies?.()) ?? [];
  return [...consumerFamilies(host), ...snapshotFamilies(host), ...nodeFamilies(host), ...computer];
}
