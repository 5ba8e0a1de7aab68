// Runs one agent under seeded faults: lost, duplicated and delayed messages, agent restarts, runtime outages and
// containers that exit. A container must never run twice, and report counters and restart counts must only grow. After
// the faults end, the reported status must match the desired state.
import type { Agent } from '../../actors/node/agent/agent.ts';
import type { ContainerConfig } from '../../actors/node/ports/runtime.ts';
import type { MessageFate } from '../../messaging/memory/faults.ts';
import { seededRandom } from '../../messaging/memory/seeded-random.ts';
import type { Random } from '../../messaging/ports.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { type AgentFixture, agentFixture, aPod } from '../support/fake-host.ts';

const SEEDS = 150;
const STEPS = 15;
const PODS = 6;

interface DesiredPod {
  readonly pod: Pod;
  fence: number;
  isWanted: boolean;
}

function randomMessageFate(random: Random, hasFaults: () => boolean): () => MessageFate {
  return () => {
    if (!hasFaults()) return 'deliver';
    const draw = random.below(20);
    if (draw < 3) return 'drop';
    if (draw < 5) return { delayMs: random.below(3_000) };
    if (draw < 6) return { copies: 2, delayMs: random.below(3_000) };
    return 'deliver';
  };
}

class AgentFaultRun {
  readonly fixture: AgentFixture;
  readonly desiredPods: DesiredPod[] = [];
  private readonly random: Random;
  private hasFaults = true;
  private isRuntimeDown = false;
  private isChecking = false;
  private agent: Agent | undefined;
  private agents = 0;
  private startedAt = 0;
  private readonly recreated: string[] = [];
  private fence = 0;

  constructor(seed: number) {
    this.random = seededRandom(`agent-${seed}`);
    const run = ({ labels = {} }: ContainerConfig) => {
      this.checkNotRecreated(labels['io.kubernetes.pod.name']!);
      const behavior = this.random.below(3);
      if (behavior === 0) return { exitAfterMs: this.random.below(60_000), exitCode: this.random.below(2) };
      return { ignoresTerm: behavior === 1 };
    };
    const faults = this.random.fork('runtime');
    const fault = () =>
      this.hasFaults && !this.isChecking && faults.below(25) === 0 ? { lostAnswer: true } : undefined;
    this.fixture = agentFixture({
      runtime: { images: { nginx: { run } }, fault },
      onMessage: randomMessageFate(this.random.fork('fate'), () => this.hasFaults),
    });
  }

  async start(): Promise<void> {
    this.agents += 1;
    this.startedAt = this.fixture.clock.now();
    this.agent = await this.fixture.start();
  }

  async restart(): Promise<void> {
    this.fixture.network.crash(`agent-${this.agents}`);
    await this.agent!.stop({ leavePods: true });
    await this.fixture.clock.advance(this.random.below(5_000));
    await this.start();
  }

  async step(): Promise<void> {
    const { fixture, random } = this;
    const draw = random.below(20);
    if (draw < 6 && this.desiredPods.length < PODS) this.addPod();
    else if (draw < 8 && this.desiredPods.length > 0)
      this.desiredPods[random.below(this.desiredPods.length)]!.isWanted = false;
    else if (draw < 10) await this.restart();
    else if (draw < 12) this.setRuntimeDown(true);
    else if (draw < 14) this.setRuntimeDown(false);
    else if (draw < 15) {
      fixture.runtime.losePower();
      this.isRuntimeDown = false;
    }
    this.sendDesiredState();
    await fixture.clock.advance(random.below(4_000));
    await this.check();
  }

  /** Ends all faults, and resends the desired state until the agent has converged. */
  async converge(): Promise<void> {
    this.hasFaults = false;
    this.setRuntimeDown(false);
    for (let round = 0; round < 60; round += 1) {
      this.sendDesiredState();
      await this.fixture.clock.advance(20_000);
    }
    await this.check();
  }

  async stop(): Promise<void> {
    await this.agent!.stop({ leavePods: true });
  }

  /** A late run request must not recreate a pod that the same agent has reported as gone. */
  private checkNotRecreated(name: string): void {
    const gone = this.fixture.host
      .reportsOf(name)
      .some((report) => report.gone && report.at >= this.startedAt);
    // A starting agent also reports the bound pods that it has never got, and their actors then send them.
    const isStopped = this.desiredPods.some(({ pod, isWanted }) => pod.metadata.name === name && !isWanted);
    if (gone && isStopped) this.recreated.push(name);
  }

  private setRuntimeDown(isDown: boolean): void {
    this.isRuntimeDown = isDown;
    if (isDown) this.fixture.runtime.kill();
    else this.fixture.runtime.revive();
  }

  private addPod(): void {
    const restartPolicy = ['Always', 'OnFailure', 'Never'][this.random.below(3)];
    const pod = aPod(`p${this.desiredPods.length}`, {}, { restartPolicy, terminationGracePeriodSeconds: 2 });
    this.desiredPods.push({ pod, fence: 0, isWanted: true });
  }

  /** Resends the desired state of every pod, as a Pod actor does until it is confirmed. */
  private sendDesiredState(): void {
    const { host } = this.fixture;
    // The store has a deleted pod until its agent has reported it as gone.
    host.podList = this.desiredPods.flatMap(({ pod, isWanted }) =>
      isWanted || !host.reportsOf(pod.metadata.name).some(({ gone }) => gone) ? [pod] : [],
    );
    for (const desired of this.desiredPods) {
      this.fence += 1;
      desired.fence = this.fence;
      const request = desired.isWanted
        ? this.fixture.host.run(desired.pod, desired.fence)
        : this.fixture.host.stop(desired.pod, 2, desired.fence);
      request.catch(() => {});
    }
  }

  private async check(): Promise<void> {
    const running = new Map<string, number>();
    this.isChecking = true;
    const containers = this.isRuntimeDown ? [] : await this.fixture.runtime.listContainers();
    this.isChecking = false;
    for (const { labels, state } of containers) {
      const name = labels['io.kubernetes.pod.name']!;
      if (state === 'running') running.set(name, (running.get(name) ?? 0) + 1);
    }
    for (const [name, count] of running) expect([name, count]).toEqual([name, 1]);
    expect(this.recreated).toEqual([]);
    for (const { pod } of this.desiredPods) {
      const reports = new Map(
        this.fixture.host.reportsOf(pod.metadata.name).map((report) => [report.counter, report]),
      );
      const inOrder = [...reports.values()].sort((a, b) => a.counter - b.counter);
      // An agent that has no state for a pod reports it as gone without container statuses.
      const withStatuses = inOrder.filter(({ status, gone }) => !gone || status.containerStatuses);
      const counts = withStatuses.map(({ status }) => status.containerStatuses![0]!.restartCount);
      expect(counts).toEqual([...counts].sort((a, b) => a - b));
    }
  }
}

test(`the agent converges after faults in ${SEEDS} seeds`, async () => {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const faultRun = new AgentFaultRun(seed);
    await faultRun.start();
    for (let step = 0; step < STEPS; step += 1) await faultRun.step();
    await faultRun.converge();
    const { host, runtime, files } = faultRun.fixture;
    for (const { pod, isWanted } of faultRun.desiredPods) {
      const { name } = pod.metadata;
      const ownContainers = (await runtime.listContainers()).filter(
        ({ labels }) => labels['io.kubernetes.pod.name'] === name,
      );
      const newest = ownContainers.sort((a, b) => a.attempt - b.attempt).at(-1);
      const last = [...host.reportsOf(name)].sort((a, b) => a.counter - b.counter).at(-1);
      if (!isWanted) {
        expect([
          seed,
          name,
          ownContainers.length,
          (await files.read(`pods/uid-${name}.json`)) === undefined,
        ]).toEqual([seed, name, 0, true]);
        continue;
      }
      const shown = last!.status.containerStatuses![0]!;
      expect([seed, name, shown.containerID, shown.restartCount]).toEqual([
        seed,
        name,
        `containerd://${newest!.id}`,
        newest!.attempt,
      ]);
      const isRunning = newest!.state === 'running';
      expect([seed, name, shown.state?.running !== undefined]).toEqual([seed, name, isRunning]);
    }
    await faultRun.stop();
  }
});
