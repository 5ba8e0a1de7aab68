// Replaces an instance as a deploy does: with SIGTERM and a grace period, before or after its successor has started.
import type { Instance } from './instance.ts';
import { connectedTo } from './real/descriptors.ts';
import type { NatsRun } from './run.ts';
import type { Reference } from './settler.ts';

/** Kubernetes' default. */
const GRACE_MS = 30_000;
/** The time in which a shell or npm ends after the program that it has started. */
const WRAPPER_MS = 500;
/** A process that is idle and alive this long after SIGTERM has a handler. */
const HANDLER_MS = 60;

export class Deploy {
  /** Whether a process has ended on SIGTERM without a sign of shutdown code. */
  wasAbrupt = false;
  readonly #run: NatsRun;

  constructor(run: NatsRun) {
    this.#run = run;
  }

  /**
   * Signals the processes that are connected to NATS first. A shell would not pass the signal on, and a signal to the
   * whole group would arrive twice behind npm, and end the subprocesses that the program waits for.
   */
  async stop(instance: Instance): Promise<void> {
    const run = this.#run;
    const process = instance.process!;
    const owners = connectedTo(process.members, instance.natsPorts);
    const hasEnded = (): boolean => !process.isAlive(owners);
    run.noteFault(instance.name, 'gets SIGTERM');
    instance.shutdown = { hasUnsubscribed: false };
    process.terminate(owners);
    const hasSurvived = !(await run.waitFor(hasEnded, HANDLER_MS));
    if (!(await run.waitFor(hasEnded, GRACE_MS))) {
      run.noteFault(instance.name, 'is killed after its grace period');
      run.scope.warnings.add(`the program still ran ${GRACE_MS / 1_000} s after SIGTERM, and was killed`);
    } else if (!(await run.waitFor(() => !process.isAlive(), WRAPPER_MS))) {
      process.terminate();
      await run.waitFor(() => !process.isAlive(), run.settings.settleMs);
    }
    // What the process has sent before its end still takes effect.
    await run.waitFor(() => instance.links.length === 0, WRAPPER_MS);
    await instance.kill();
    // A shell's exit code need not be the program's, and the JVM takes a while to exit with 143.
    const hasChosenExit =
      (hasSurvived || owners.includes(process.pid!)) && !/SIGTERM|143$/.test(process.ending!);
    this.wasAbrupt ||= !(hasChosenExit || instance.shutdown.hasUnsubscribed);
    run.journal.event({ actor: instance.name, text: process.ending! });
    // Another instance may be about to reply.
    if (run.instances.length === 1) run.client.expectNoReply();
  }

  /** Resolves to whether the new instance waits for work. It may also wait for a lock, or exit. */
  async startSuccessor({ interests }: Reference): Promise<boolean> {
    const run = this.#run;
    const { settleMs, idleMs } = run.settings;
    const successor = await run.addInstance();
    const isListening = (): boolean => {
      const own = run.interestsOf([successor]);
      return successor.isConnected && interests.every((one) => own.has(one));
    };
    if (!run.isInspected) run.noteFault(successor.name, 'starts beside the old instance');
    await run.waitFor(() => isListening() || !successor.isRunning, settleMs);
    await run.waitFor(() => !successor.isRunning, idleMs);
    return isListening();
  }

  /** Stops the first instance, and gives its place to the successor. */
  async handOver(): Promise<void> {
    const { instances, scope } = this.#run;
    const old = instances[0]!;
    await this.stop(old);
    await old.close();
    const successor = instances.pop()!;
    instances[0] = successor;
    if (successor.isRunning) return;
    scope.warnings.add(
      `under rolling-deploy, the new instance ${successor.process!.ending} beside the old one, and was started again`,
    );
    await successor.kill();
  }
}
