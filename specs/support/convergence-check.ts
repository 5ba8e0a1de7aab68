// Checks that a lab cluster has converged: the stored pods, containerd's state on each node and the writes acknowledged
// to the client all agree. Each difference is reported as a message.
import { join } from 'node:path';
import { LABEL } from '../../actors/node/agent/scope.ts';
import type { Runtime } from '../../actors/node/ports/runtime.ts';
import { describePod } from '../../client/index.ts';
import { isReady } from '../../daemon/ready.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { connectCri } from '../../drivers/runtime/cri/cri.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { clock } from '../conformance/worlds.ts';
import type { SpecLab } from './lab.ts';

/** UIDs of the expected pods, by name. Their creation was acknowledged and their deletion was not. */
export type ExpectedPods = ReadonlyMap<string, string>;

const POLL_MS = 200;
/** Requests all addresses in parallel, because a dead address fails only after the timeout. */
const FETCH_ALL_SCRIPT = `for a in "$@"; do timeout 5 busybox wget -q -O - "http://$a/" & done; wait`;

export class ConvergenceCheck {
  readonly #lab: SpecLab;
  readonly #runtimes: ReadonlyMap<string, Runtime>;

  constructor(lab: SpecLab) {
    this.#lab = lab;
    const nodes = lab.plan.machines.filter(({ roles }) => roles.includes('node'));
    this.#runtimes = new Map(
      nodes.map(({ name }) => {
        const { node } = statePaths(labPaths(lab.plan.directory).machine(name));
        return [name, connectCri({ socket: containerdPaths(join(node, 'containerd')).socket, clock })];
      }),
    );
  }

  close(): void {
    for (const runtime of this.#runtimes.values()) runtime.close();
  }

  /** Resolves when every pod has its container, every container has its pod, and no acknowledged write is lost. */
  untilSettled(expectedPods: ExpectedPods, withinMs: number): Promise<void> {
    return this.#untilNoDifferences(withinMs, () => this.#differences(expectedPods));
  }

  /** Resolves when every node reaches every pod at its IP, and each pod responds with its own name. */
  untilReachable(expectedPods: ExpectedPods, withinMs: number): Promise<void> {
    return this.#untilNoDifferences(withinMs, async () => {
      const addresses = (await this.#pods()).map(({ status }) => status?.podIP ?? 'none');
      const expected = [...expectedPods.keys()].sort();
      const requests = [...this.#runtimes.keys()].map(async (node) => {
        const { stdout } = await this.#lab.on(node, 'sh', '-c', FETCH_ALL_SCRIPT, 'ask', ...addresses);
        const answered = stdout.trim().split('\n').sort();
        return String(answered) === String(expected) ? [] : [`${node} reaches ${answered}, not ${expected}`];
      });
      return (await Promise.all(requests)).flat();
    });
  }

  async #untilNoDifferences(withinMs: number, check: () => Promise<string[]>): Promise<void> {
    for (const until = clock.monotonic() + withinMs; ; await clock.sleep(POLL_MS)) {
      const found = await check().catch((error: unknown) => {
        // A node's containerd or a host is still starting.
        if (hasCode(error, 'RUNTIME', 'UNAVAILABLE', 'TIMEOUT')) return [error.message];
        throw error;
      });
      if (found.length === 0) return;
      if (clock.monotonic() > until) throw new Error(`not within ${withinMs} ms:\n${found.join('\n')}`);
    }
  }

  async #pods(): Promise<Pod[]> {
    return (await this.#lab.client.list('pods')).items as Pod[];
  }

  async #differences(expectedPods: ExpectedPods): Promise<string[]> {
    const pods = await this.#pods();
    const nodes = (await this.#lab.client.list('nodes')).items as Node[];
    const away = nodes
      .filter((node) => !isReady(node))
      .map(({ metadata }) => `${metadata.name} is not Ready`);
    const behind = await this.#laggingReplicas();
    const onNodes = [...this.#runtimes].map(([node, runtime]) => diffAgainstRuntime(pods, node, runtime));
    return [
      ...away,
      ...behind,
      ...diffAgainstExpected(pods, expectedPods),
      ...duplicatePodIPs(pods),
      ...(await Promise.all(onNodes)).flat(),
    ];
  }

  /** Lists the servers whose replicas have not caught up after a fault. Another fault now would lose two replicas. */
  async #laggingReplicas(): Promise<string[]> {
    const { nats, plan } = this.#lab;
    const { away } = await nats.store.durability(Object.values(bucketsOf(plan.cluster)));
    return away.map((name) => `${name} does not keep everything yet`);
  }
}

function diffAgainstExpected(pods: readonly Pod[], expectedPods: ExpectedPods): string[] {
  const uids = new Set(pods.map(({ metadata }) => metadata.uid));
  const lost = [...expectedPods]
    .filter(([, uid]) => !uids.has(uid))
    .map(([name]) => `${name} was acknowledged and is lost`);
  const others = pods.flatMap((pod) => {
    const { name, uid } = pod.metadata;
    if (expectedPods.get(name) !== uid) return [`${name} was deleted and is there: ${describePod(pod)}`];
    const isHealthy =
      pod.status?.phase === 'Running' && pod.status.containerStatuses?.every(({ ready }) => ready);
    return isHealthy ? [] : [`${name} on ${pod.spec?.nodeName}: ${describePod(pod)}`];
  });
  return [...lost, ...others];
}

function duplicatePodIPs(pods: readonly Pod[]): string[] {
  const addresses = pods.flatMap(({ status }) => status?.podIP ?? []);
  const twice = addresses.filter((address, index) => addresses.indexOf(address) !== index);
  return twice.map((address) => `several pods have the address ${address}`);
}

async function diffAgainstRuntime(pods: readonly Pod[], node: string, runtime: Runtime): Promise<string[]> {
  const here = new Map(
    pods.filter(({ spec }) => spec?.nodeName === node).map((pod) => [pod.metadata.uid!, pod]),
  );
  const [sandboxes, containers] = await Promise.all([runtime.listPodSandbox(), runtime.listContainers()]);
  const strays = [
    ...sandboxes.filter(({ uid }) => !here.has(uid)).map(({ name }) => `a sandbox of ${name}`),
    ...containers
      .filter(({ labels }) => !here.has(labels[LABEL.podUid] ?? ''))
      .map(({ labels }) => `a container of ${labels[LABEL.podName]}`),
  ];
  const running = containers
    .filter(({ state }) => state === 'running')
    .map(({ labels }) => labels[LABEL.podUid]);
  const wrong = [...here].flatMap(([uid, { metadata }]) => {
    const count = running.filter((one) => one === uid).length;
    return count === 1 ? [] : [`${count} running containers of ${metadata.name}`];
  });
  return [...strays, ...wrong].map((what) => `${node} has ${what}`);
}
