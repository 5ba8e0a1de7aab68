// Invariants that are checked on the machines whenever a container starts or stops: where a pod runs, the order of its
// containers, and the node's capacity. They query the nodes directly, not the stored status.
import type { ContainerStatus } from '../../../actors/node/ports/runtime.ts';
import { requestsOf } from '../../../actors/pod/requests.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import type { CheckedNode } from './nodes.ts';
import { startFault, stopFault } from './order.ts';

type Check = (holds: boolean, invariant: string, expected: unknown, actual: unknown) => void;

interface Known {
  readonly spec: PodSpec;
  readonly cpuMillis: number;
}

export class NodeChecks {
  private readonly nodes: readonly CheckedNode[];
  private readonly check: Check;
  private readonly pods = new Map<string, Known>();

  private readonly isHolder: (node: CheckedNode) => boolean;

  /** `isHolder`: whether the Node's record grants its name to this machine. Pods on other machines are not checked. */
  constructor(nodes: readonly CheckedNode[], check: Check, isHolder: (node: CheckedNode) => boolean) {
    this.nodes = nodes;
    this.check = check;
    this.isHolder = isHolder;
  }

  /** Called when a pod is stored. */
  learn(uid: string, pod: KubeObject): void {
    this.pods.set(uid, { spec: pod.spec as PodSpec, cpuMillis: requestsOf(pod).cpuMillis });
  }

  /** Also queries every node for the pods that it runs at this instant. */
  started(node: CheckedNode, uid: string, container: string, runs: readonly ContainerStatus[]): void {
    const spec = this.pods.get(uid)?.spec;
    const fault = spec && runs.length > 0 ? startFault(spec, container, runs) : undefined;
    const invariant = 'init containers end well, once and in order, before others start';
    this.check(!fault, invariant, 'order', `${node.name}: ${fault}`);
    void this.lookEverywhere(node, uid);
  }

  stopping(node: CheckedNode, uid: string, container: string, runs: readonly ContainerStatus[]): void {
    const spec = this.pods.get(uid)?.spec;
    const fault = spec && stopFault(spec, container, runs);
    const invariant = 'a sidecar is told to stop when the others have ended';
    this.check(!fault, invariant, 'order', `${node.name}: ${fault}`);
  }

  private async lookEverywhere(node: CheckedNode, uid: string): Promise<void> {
    const valid = this.nodes.filter((one) => one === node || this.isHolder(one));
    if (!this.isHolder(node)) return;
    const everywhere = await Promise.all(valid.map(async (one) => ({ one, pods: await one.pods() })));
    const where = everywhere.filter(({ pods }) => pods.some((pod) => pod.uid === uid && pod.isRunning));
    const names = where.map(({ one }) => one.machine).join();
    this.check(where.length <= 1, 'a pod runs on one node', `only ${node.name}`, `${uid} on ${names}`);
    const here = everywhere.find(({ one }) => one === node)!.pods.filter(({ isRunning }) => isRunning);
    const twice = here.filter((pod) => pod.uid === uid).length > 1;
    this.check(!twice, 'a pod has one sandbox that runs', uid, node.name);
    this.checkAddresses(
      everywhere.flatMap(({ one, pods }) => pods.map((pod) => ({ ...pod, on: one.machine }))),
    );
    const used = here.reduce((sum, pod) => sum + (this.pods.get(pod.uid)?.cpuMillis ?? 0), 0);
    const most = `≤ ${node.cpuMillis}`;
    this.check(used <= node.cpuMillis, 'no node is oversold', most, `${used} on ${node.name}`);
  }

  private checkAddresses(pods: readonly { uid: string; address?: string; on: string }[]): void {
    const owners = new Map<string, string>();
    for (const { uid, address, on } of pods) {
      if (address === undefined) continue;
      const owner = owners.get(address);
      this.check(owner === undefined, 'no two pods have one address', owner, `${address} of ${uid} on ${on}`);
      owners.set(address, `${uid} on ${on}`);
    }
  }
}
