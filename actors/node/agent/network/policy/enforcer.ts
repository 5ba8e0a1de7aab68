// Enforces NetworkPolicies on one node. Hosts resolve them per pod UID, and the node adds the pods' addresses, which it
// learns first. No container of an isolated pod is created before the rules are in the kernel. The last response is
// cached on disk, so pods that restart while the cluster is unreachable stay isolated. The rules are checked for drift
// every `rulesCheckMs`.

import { decode, encode } from '../../../../../messaging/envelope.ts';
import type { Bus } from '../../../../../messaging/ports.ts';
import { withLocalPeers } from '../../../../../migrations/state-directory/agent-files.ts';
import { merged, spansOf, without } from '../../../../../schemas/address-spans.ts';
import { hasCode } from '../../../../../schemas/errors.ts';
import { sameJson } from '../../../../../schemas/json.ts';
import { decodeOrThrow } from '../../../../../schemas/or-throw.ts';
import { type Isolation, NodePolicies, type Span } from '../../../../../schemas/protocols/network-policy.ts';
import type { Firewall, FirewallRules } from '../../../ports/firewall.ts';
import type { ProxyRoute } from '../../../ports/proxy.ts';
import type { AgentClient } from '../../api/agent-client.ts';
import { Delivery } from '../../api/delivery.ts';
import type { PodWorkers } from '../../pod/pod-workers.ts';
import type { PodWorker } from '../../pod/worker.ts';
import type { NodeScope, PodToIsolate } from '../../scope.ts';
import { coalesce } from './coalesce.ts';
import { withNatsProxy } from './nats-proxy.ts';

const CACHE_FILE = 'network-policies.json';
/**
 * Applies to a pod that the hosts did not list in a namespace with policies, because it is new or was force-deleted.
 */
const DENY_ALL: Isolation = { ingress: [], egress: [] };

export interface EnforcerOptions {
  readonly scope: NodeScope;
  readonly client: AgentClient;
  readonly bus: Bus;
  readonly podWorkers: PodWorkers;
  readonly firewall: Firewall;
  /** Called with the reason why policies are not enforced, or with undefined when they are enforced again. */
  readonly onFailure: (failure: string | undefined) => void;
}

export class PolicyEnforcer {
  private readonly options: EnforcerOptions;
  private readonly fetch = coalesce(() => this.fetchOnce());
  private readonly apply = coalesce(() => this.applyOnce());
  private readonly updates: Delivery;
  private readonly warned = new WeakSet<PodWorker>();
  private starting: Promise<void> | undefined;
  /** Undefined until loaded from the cache or a host. The previous agent's rules stay in place until then. */
  private policies: NodePolicies | undefined;
  private saved: NodePolicies | undefined;
  private applied: FirewallRules | undefined;
  private natsRoute: ProxyRoute | undefined;
  private isCheckDue = false;
  private fetchError: string | undefined;
  private applyError: string | undefined;
  private reported: string | undefined;

  constructor(options: EnforcerOptions) {
    const { clock, limits } = options.scope;
    this.options = options;
    this.updates = new Delivery({ clock, limits, send: () => this.fetch().then(this.apply) });
    options.scope.natsIdentities?.relay.onProxyRoute?.((route) => {
      this.natsRoute = route;
      // A failure is reported in the node's condition.
      if (!this.starting && this.policies?.namespaces.length) this.apply().catch(() => {});
    });
  }

  /** `adopted` resolves when all running pods have been adopted. */
  start(adopted: Promise<void>): void {
    this.starting = Promise.all([adopted, this.load()]).then(() => {
      this.starting = undefined;
      void this.syncLoop();
    });
    // The agent reports a failed adoption.
    this.starting.catch(() => {});
  }

  /** Resolves when the pod's rules are in place. Returns undefined if no policy can apply to it. */
  enforceFor(worker: PodToIsolate): Promise<void> | undefined {
    if (this.starting) return this.starting.then(() => this.enforceFor(worker));
    if (worker.pod.spec?.hostNetwork) return undefined;
    const isStale = (worker.checkpoint.policyRevision ?? 0) > (this.policies?.revision ?? 0);
    if (!isStale && !this.isolationOf(worker)) {
      const isPeer = this.policies?.localPeers.some(({ uids }) => uids.includes(worker.uid));
      // Other pods' rules need its address. A failure is reported in the node's condition.
      return isPeer ? this.apply().catch(() => {}) : undefined;
    }
    return (isStale ? this.fetch() : Promise.resolve())
      .then(() => this.isolationOf(worker) && this.apply())
      .catch((cause: Error) => {
        throw new Error(`cannot apply the pod's NetworkPolicies: ${cause.message}`, { cause });
      });
  }

  private async syncLoop(): Promise<void> {
    const { scope, bus, client } = this.options;
    const { clock, limits, signal, node } = scope;
    if (signal.aborted) return;
    const update = () => {
      this.updates.changed(0);
      this.updates.retryNow();
    };
    const notifications = bus.subscribe(client.subjects.policiesChanged(node), update);
    const offStatus = bus.onStatus((status) => status === 'connected' && update());
    while (!signal.aborted) {
      update();
      this.isCheckDue = true;
      // Reapplies the rules even if no host is reachable. A failure is reported in the node's condition.
      await this.apply().catch(() => {});
      await clock.sleep(limits.rulesCheckMs, signal);
    }
    offStatus();
    notifications.unsubscribe();
    this.updates.stop();
  }

  private async load(): Promise<void> {
    const { files, trace } = this.options.scope;
    try {
      const content = await files.read(CACHE_FILE);
      if (content)
        this.policies = decodeOrThrow(
          NodePolicies,
          withLocalPeers(decode(content)),
          'the NetworkPolicy cache',
        );
    } catch (error) {
      trace.log('warn', 'failed to read the NetworkPolicy cache', { error: String(error) });
    }
  }

  private async fetchOnce(): Promise<void> {
    const { scope, client } = this.options;
    const response = await client.policies().catch((error: Error) => {
      const { message } = error;
      // An unreachable cluster is expected. Other failures, such as an oversized response, will persist and are
      // reported.
      this.fetchError = hasCode(error, 'UNAVAILABLE', 'TIMEOUT')
        ? undefined
        : `cannot update the rules: ${message}`;
      this.updateCondition();
      throw error;
    });
    this.fetchError = undefined;
    this.updateCondition();
    const policies = decodeOrThrow(NodePolicies, response, "a node's NetworkPolicies");
    this.policies = policies;
    if (scope.signal.aborted || this.isSaved(policies)) return;
    try {
      await scope.files.write(CACHE_FILE, encode(policies));
      this.saved = policies;
    } catch (error) {
      scope.trace.log('warn', 'failed to save the NetworkPolicy cache', { error: String(error) });
    }
  }

  /** A newer revision of the same rules is saved only if a pod could not start from the saved one. */
  private isSaved(policies: NodePolicies): boolean {
    const { saved } = this;
    if (!saved || !sameJson({ ...saved, revision: policies.revision }, policies)) return false;
    const workers = [...this.options.podWorkers.workers()];
    return workers.every(({ checkpoint }) => (checkpoint.policyRevision ?? 0) <= saved.revision);
  }

  private isolationOf({ pod, uid }: PodToIsolate): Isolation | undefined {
    if (pod.spec?.hostNetwork || !this.policies?.namespaces.includes(pod.metadata.namespace!))
      return undefined;
    const isolation = this.policies.pods[uid] ?? DENY_ALL;
    return isolation.ingress || isolation.egress ? isolation : undefined;
  }

  private async applyOnce(): Promise<void> {
    const { scope, firewall, podWorkers } = this.options;
    if (this.isCheckDue) {
      this.isCheckDue = false;
      if (!(await firewall.isIntact())) this.applied = undefined;
    }
    if (!this.policies || scope.signal.aborted) return;
    const holders = [...addressHolders(podWorkers)];
    const isolated = holders.filter(([, worker]) => this.isolationOf(worker));
    const pods = isolated.map(([ip, worker]) => ({ ip, ...this.isolationOf(worker) }));
    const addresses = new Map(holders.map(([ip, { uid }]) => [uid, ip]));
    const addressSets = currentAddressSets(this.policies, addresses);
    const rules = withNatsProxy({ pods, addressSets }, this.natsRoute);
    if (sameJson(rules, this.applied)) return;
    const workers = isolated.map(([, worker]) => worker);
    this.applied = undefined;
    try {
      await firewall.apply(rules);
      this.report(undefined, workers);
      this.applied = rules;
    } catch (error) {
      this.report((error as Error).message, workers);
      throw error;
    }
  }

  private updateCondition(): void {
    const failure = this.applyError ?? this.fetchError;
    if (failure !== this.reported) this.options.onFailure(failure);
    this.reported = failure;
  }

  private report(failure: string | undefined, workers: readonly PodWorker[]): void {
    const { scope } = this.options;
    this.applyError = failure;
    this.updateCondition();
    if (failure === undefined) return;
    for (const worker of workers.filter((one) => !this.warned.has(one))) {
      this.warned.add(worker);
      worker.recordEvent(
        'Warning',
        'NetworkPolicyNotEnforced',
        `Node ${scope.node} cannot enforce NetworkPolicies: ${failure}`,
      );
    }
  }
}

/** The address sets, with the addresses that this node's pods have now in place of those that the hosts knew. */
function currentAddressSets(
  { addressSets, localPeers }: NodePolicies,
  addresses: ReadonlyMap<string, string>,
): Span[][] {
  const sets = [...addressSets];
  for (const { set, uids, spans } of localPeers) {
    const current = uids.flatMap((uid) => spansOf(addresses.get(uid)));
    sets[set] = merged([...without(sets[set] ?? [], spans), ...current]);
  }
  return sets;
}

/** Maps each address to its pod. A reused address belongs to the newer sandbox. */
function addressHolders(podWorkers: PodWorkers): Map<string, PodWorker> {
  const sandboxOf = ({ state }: PodWorker) => state.context.sandbox;
  const live = [...podWorkers.workers()].filter(
    (worker) => sandboxOf(worker)?.ips[0] && !worker.isGone && worker.state.value !== 'ended',
  );
  live.sort((a, b) => sandboxOf(a)!.createdAt - sandboxOf(b)!.createdAt);
  return new Map(live.map((worker) => [sandboxOf(worker)!.ips[0]!, worker]));
}
