// Takes a run through its steps: the program's start, each input message, the driver and the check.
import type { Difference, Results } from './expectation.ts';
import { isBurst, isCoreMessage } from './faults.ts';
import { untilIdle } from './overlap.ts';
import type { NatsRun } from './run.ts';
import { type Reference, Settler } from './settler.ts';

/** A run at the end of a step. */
export interface Checkpoint extends Omit<Reference, 'expectation'> {
  readonly results: Results;
}

export interface Ending {
  /** By step. The run stops at a step that the program does not finish. */
  readonly checkpoints: readonly Checkpoint[];
  /** Unfinished work and failed commands. */
  readonly problems: readonly Difference[];
  /** What explains a difference, if there is one. */
  readonly causes: readonly Difference[];
}

/** Such a run stops, because a driver or a check could wait for ever for what the program has lost. */
const hasGap = ({ injector }: NatsRun, { hasDiverged }: Settler): boolean =>
  hasDiverged && injector.fault?.gap !== undefined;

/** `order` has the indexes of the messages to send. Errors: those of `Settler.settle`. */
export async function performSteps(
  run: NatsRun,
  references: readonly Reference[] = [],
  order?: readonly number[],
): Promise<Ending> {
  const { settings, journal, injector, client, traffic } = run;
  const { messages = [], driver, check } = settings;
  const inputs = [...(order ?? messages.keys()), ...(driver ? (['driver'] as const) : [])];
  const isRequest = (step: number): boolean => messages[step - 1]?.request !== undefined;
  const type = injector.fault?.type;
  const settler = new Settler(run);
  await run.start();
  await settler.settle(references[0], inputs.length === 0);
  const silent = run.instances.find(({ hasConnected }) => !hasConnected);
  if (silent && !type) throw run.notConnected(silent);
  if (run.mode.shiftsSequences) await run.store.shiftSequences();
  const checkpoints = [checkpointOf(run, settler)];
  for (const input of inputs) {
    if (settler.isStuck || (settler.hasDiverged && injector.hitStep === undefined) || hasGap(run, settler))
      break;
    if (run.mode.pausesBeforeFault && injector.fault!.point.step === journal.step + 1)
      await run.waitFor(() => false, settings.settleMs);
    if (injector.fault?.rivalStep && injector.fault.point.step === journal.step + 1)
      await startRival(run, references[journal.step]!);
    const step = ++journal.step;
    const id = `message:${step}`;
    traffic.points.push({
      id,
      verb: 'message',
      step,
      noun: input === 'driver' ? 'the driver' : `message ${step}`,
    });
    const isOverlapping =
      injector.fault?.point.id === id && (await injectBeforeMessage(run, settler, references[step - 1]!));
    if (input === 'driver') {
      client.beginStep({ isDriver: true });
      run.driver = await run.startCommand('driver');
    } else await client.send(messages[input]!, input);
    if (isOverlapping) {
      await run.waitFor(() => client.arrivals > 0 && !run.isBusy, settings.idleMs);
      await run.deploy.handOver();
    }
    const isLast = step === inputs.length;
    if (isBurst(injector.fault) && injector.isHolding) {
      // A request may read what the messages before it wrote, so a burst has only one sort of message.
      if (step < messages.length && isRequest(step + 1) === isRequest(step)) continue;
      await run.refresh();
      // The server confirms a message before it delivers it.
      if (type === 'burst') await untilIdle(run);
      injector.release();
    }
    await settler.settle(references[step], isLast);
    if (await releaseIfDue(run, isLast)) await settler.settle(references[step], isLast);
    checkpoints[step] = checkpointOf(run, settler);
  }
  const unfinished = settler.isStuck ? settler.unfinished(references[journal.step]) : [];
  const isComplete = !settler.isStuck && !hasGap(run, settler) && journal.step === inputs.length;
  const commands = [run.driver, check && isComplete && !order && (await run.runCommand('check'))];
  const failed = commands.flatMap((one) => (one && !one.isRunning ? run.problemsOf(one) : []));
  if (settings.dump && settler.isStuck) {
    await run.dump.read();
    checkpoints[journal.step] = checkpointOf(run, settler);
  }
  return {
    checkpoints,
    problems: [...unfinished, ...failed, ...(isComplete ? run.dump.problems : [])],
    causes: settler.missingConsumers,
  };
}

/** The second instance of a race starts first, because its start could outlast the timeout of the held write. */
async function startRival(run: NatsRun, previous: Reference): Promise<void> {
  if (run.instances.length > 1) return;
  run.isInspected = true;
  await run.deploy.startSuccessor(previous);
  run.isInspected = false;
}

/** Resolves to whether a held fault has ended with this step. */
async function releaseIfDue(run: NatsRun, isLast: boolean): Promise<boolean> {
  const { injector, client } = run;
  const { messages = [], driver, idleMs } = run.settings;
  const { step } = run.journal;
  // Requests at the end show the state after the fault.
  const onlyReadsFollow =
    !client.steps[step]!.isRequest && !driver && messages.slice(step).every(({ request }) => request);
  const endsRace = step === injector.fault?.rivalStep;
  if (!injector.isHolding || !(isLast || onlyReadsFollow || endsRace)) return false;
  injector.release();
  // No acknowledgement shows when the program has repeated a refused write for a core message.
  if (endsRace && isCoreMessage(client.steps[injector.hitStep!]!)) await run.waitFor(() => false, idleMs);
  return true;
}

/** Resolves to whether an old and a new instance both wait for the message. */
async function injectBeforeMessage(run: NatsRun, settler: Settler, previous: Reference): Promise<boolean> {
  const { injector, deploy } = run;
  const fault = injector.fault!;
  injector.injectBeforeMessage();
  if (fault.type === 'rolling-deploy') {
    if ((await deploy.startSuccessor(previous)) && fault.sharesMessage) return true;
    await deploy.handOver();
  }
  if (fault.type === 'downtime') {
    await injector.inProgress;
    await Promise.all(run.instances.flatMap(({ links }) => links.map(({ closed }) => closed)));
  } else if (!isBurst(fault)) await settler.settle({ ...previous, arrivals: 0 });
  return false;
}

function checkpointOf(
  { results, interests, traffic, store, client }: NatsRun,
  { pauseMs }: Settler,
): Checkpoint {
  const consumers = [...traffic.consumers].filter((name) => store.consumers.get(name)?.config.durable_name);
  const arrivals = client.steps.at(-1)!.isDriver ? 0 : client.arrivals;
  return { results, interests: [...interests], consumers, arrivals, pauseMs };
}
