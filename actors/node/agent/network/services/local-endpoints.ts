// Corrects the endpoints of this node's own pods. A pod gets a new address with each sandbox, as after a reboot, and
// its EndpointSlices keep the old one for as long as the cluster is unreachable. While the two differ, the endpoint has
// the address and the readiness that the node observes. Once they agree, the slice applies.
//
// A node reports its pods as not ready when it shuts down. So until this agent has listed the slices, a pod that is
// ready counts as ready also at an unchanged address, as on the host network.
//
// The cluster also withdraws the endpoints of a late or unreachable node, and the link may fail again before it
// restores them. So a pod that a slice has listed as serving stays in use here for as long as it is ready.
import { sameJson } from '../../../../../schemas/json.ts';
import { isSidecar } from '../../../../../schemas/pod/resource-amounts.ts';
import {
  type Endpoint,
  type EndpointSlice,
  hintsFor,
  MANAGED_BY,
  SLICE_CONTROLLER,
} from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import type { ServiceView } from '../../../ports/services.ts';
import { containerStatusOf } from '../../container/status.ts';
import type { PodWorker } from '../../pod/worker.ts';
import type { ServiceInformer } from './informer.ts';

interface LocalPod {
  /** Undefined while the pod has no sandbox. */
  readonly ip: string | undefined;
  readonly isReady: boolean;
  readonly hasReadinessGates: boolean;
}

export class LocalEndpoints implements ServiceView {
  private readonly cluster: ServiceView;
  /** The pods whose endpoints may be outdated, by UID. */
  private readonly pods = new Map<string, LocalPod>();
  private readonly listeners = new Set<(key: string) => void>();
  /** All pods of this node, by UID. */
  private readonly workers = new Map<string, PodWorker>();
  /** The UIDs of the pods that have been ready since a slice listed them as serving. */
  private readonly serving = new Set<string>();
  private readonly isShuttingDown: () => boolean;
  private isListed = false;

  constructor(cluster: ServiceInformer, isShuttingDown: () => boolean) {
    this.cluster = cluster;
    this.isShuttingDown = isShuttingDown;
    cluster.onChange((key) => this.noteServing(key));
    cluster.onListed = () => {
      this.isListed = true;
      this.notify('', ({ targetRef }) => this.pods.has(targetRef?.uid ?? ''));
    };
  }

  get hasSynced(): boolean {
    return this.cluster.hasSynced;
  }

  waitForSync(signal: AbortSignal): Promise<void> {
    return this.cluster.waitForSync(signal);
  }

  keys(): Iterable<string> {
    return this.cluster.keys();
  }

  service(key: string): Service | undefined {
    return this.cluster.service(key);
  }

  slices(key: string): readonly EndpointSlice[] {
    const slices = this.cluster.slices(key);
    const service = this.service(key);
    if (this.pods.size === 0 || !service) return slices;
    return slices.map((slice) =>
      isManaged(slice)
        ? { ...slice, endpoints: slice.endpoints.flatMap((one) => this.corrected(one, service)) }
        : slice,
    );
  }

  onChange(listener: (key: string) => void): () => void {
    const wrapper = (key: string) => listener(key);
    this.listeners.add(wrapper);
    const unsubscribe = this.cluster.onChange(listener);
    return () => {
      this.listeners.delete(wrapper);
      unsubscribe();
    };
  }

  /** Call after every change of a pod, and once more when it is detached. */
  update(worker: PodWorker): void {
    const { state, volumes, uid, isDetached } = worker;
    if (isDetached) this.workers.delete(uid);
    else this.workers.set(uid, worker);
    const isTracked = volumes.isAdopted || state.context.attempt > 0 || this.pods.has(uid);
    if (!isTracked && !this.serving.has(uid)) return;
    const now = isDetached ? undefined : localPodOf(worker);
    // The slices may have arrived before the pod was adopted.
    if (volumes.isAdopted && now?.isReady && !this.pods.get(uid)?.isReady)
      for (const key of this.cluster.keys()) this.noteServing(key);
    if (isTracked) this.track(worker, now);
    if (!now?.isReady) this.serving.delete(uid);
  }

  private track({ uid, pod }: PodWorker, now: LocalPod | undefined): void {
    const before = this.pods.get(uid);
    if (sameJson(before, now)) return;
    if (now) this.pods.set(uid, now);
    else this.pods.delete(uid);
    const isAffected = (endpoint: Endpoint) =>
      endpoint.targetRef?.uid === uid && [before, now].some((one) => one && this.isOutdated(endpoint, one));
    this.notify(`${pod.metadata.namespace ?? 'default'}/`, isAffected);
  }

  private noteServing(key: string): void {
    for (const { endpoints } of this.cluster.slices(key)) {
      for (const { targetRef, conditions } of endpoints) {
        const worker = this.workers.get(targetRef?.uid ?? '');
        if (!worker) continue;
        const { uid } = worker;
        if (conditions?.serving === false) {
          if (this.serving.has(uid)) this.pods.set(uid, localPodOf(worker));
        } else if (!this.serving.has(uid) && localPodOf(worker).isReady) this.serving.add(uid);
      }
    }
  }

  private isOutdated({ addresses, conditions, targetRef }: Endpoint, { ip, isReady }: LocalPod): boolean {
    if (ip !== addresses[0]) return true;
    if (!isReady || conditions?.serving !== false) return false;
    const isWithdrawn = this.serving.has(targetRef?.uid ?? '') && !conditions.terminating;
    return !this.isListed || (isWithdrawn && !this.isShuttingDown());
  }

  private notify(prefix: string, isAffected: (endpoint: Endpoint) => boolean): void {
    for (const key of this.keys()) {
      if (key.startsWith(prefix) && this.cluster.slices(key).some((one) => one.endpoints.some(isAffected)))
        for (const listener of [...this.listeners]) listener(key);
    }
  }

  private corrected(endpoint: Endpoint, { spec }: Service): Endpoint[] {
    const local = this.pods.get(endpoint.targetRef?.uid ?? '');
    if (!local || !this.isOutdated(endpoint, local)) return [endpoint];
    // Another pod may have the old address by now.
    if (local.ip === undefined) return [];
    const { serving: wasServing = true, terminating = false } = endpoint.conditions ?? {};
    // Only the cluster evaluates readiness gates.
    const serving = local.isReady && (wasServing || !local.hasReadinessGates);
    const ready = spec?.publishNotReadyAddresses === true || (serving && !terminating);
    const hints = hintsFor(spec?.trafficDistribution, endpoint.nodeName, endpoint.zone);
    return [{ ...endpoint, addresses: [local.ip], hints, conditions: { ready, serving, terminating } }];
  }
}

/** A slice that a user or another controller wrote can have any address for a pod. */
function isManaged({ metadata }: EndpointSlice): boolean {
  return metadata.labels?.[MANAGED_BY] === SLICE_CONTROLLER;
}

function localPodOf(worker: PodWorker): LocalPod {
  const { containers, initContainers = [], readinessGates = [], hostNetwork } = worker.pod.spec!;
  const hasEnded = worker.isGone || worker.state.value === 'ended';
  const sandbox = hasEnded ? undefined : worker.state.context.sandbox;
  return {
    ip: sandbox && hostNetwork ? worker.node.hostIP : sandbox?.ips[0],
    isReady: [...initContainers.filter(isSidecar), ...containers].every(
      (container) => containerStatusOf(container, worker.unit(container.name)?.state, '').ready,
    ),
    hasReadinessGates: readinessGates.length > 0,
  };
}
