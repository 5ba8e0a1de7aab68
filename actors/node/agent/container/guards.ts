// Guards of the container machine. Each is a pure function of the context and one event.
import { eventOf } from '../../../resources/index.ts';
import { asObservationEvent, type ContainerContext, type ContainerEvent, wantsRestart } from './run.ts';

interface GuardArgs {
  readonly context: ContainerContext;
  readonly event: ContainerEvent;
}

/** Inspections after an exit event before the event is treated as spurious. */
const MAX_INSPECTIONS = 5;

const isTerminating = (context: ContainerContext) => context.graceEndsAt !== undefined;
const stop = (event: ContainerEvent) => eventOf(event, 'container.stop');
const probeEvent = (event: ContainerEvent) => eventOf(event, 'probe.changed');

export const containerGuards = {
  isStopRequested: ({ context }: GuardArgs) => context.isStopRequested,
  /** The grace period is zero, so the preStop hook is not awaited. */
  isForced: ({ event }: GuardArgs) => stop(event).deadline <= stop(event).at,
  hasEarlierDeadline: ({ context, event }: GuardArgs) =>
    stop(event).deadline < (context.graceEndsAt ?? Number.POSITIVE_INFINITY),
  mustPreStop: ({ context, event }: GuardArgs) =>
    context.settings.hasPreStop &&
    stop(event).deadline > stop(event).at &&
    context.current?.state === 'running',
  hasPreStop: ({ context }: GuardArgs) => context.settings.hasPreStop,
  mustPostStart: ({ context }: GuardArgs) => context.settings.hasPostStart && !context.isPostStartDone,
  hasExited: ({ event }: GuardArgs) => asObservationEvent(event).observation.state === 'exited',
  isCreated: ({ event }: GuardArgs) => asObservationEvent(event).observation.state === 'created',
  /** The start call failed or timed out, but the container did start. */
  hasStarted: ({ context, event }: GuardArgs) =>
    !isTerminating(context) &&
    context.current?.state === 'created' &&
    asObservationEvent(event).observation.state === 'running',
  isRunning: ({ event }: GuardArgs) => asObservationEvent(event).observation.state === 'running',
  isSpuriousExit: ({ context }: GuardArgs) =>
    context.inspections >= MAX_INSPECTIONS && !isTerminating(context),
  isStillRunning: ({ context }: GuardArgs) =>
    context.inspections >= MAX_INSPECTIONS && isTerminating(context),
  hasExitEvent: ({ context }: GuardArgs) => context.exitEventReceived,
  isPermanent: ({ event }: GuardArgs) => eventOf(event, 'container.refused').permanent,
  isPullFailure: ({ context }: GuardArgs) =>
    context.waiting?.reason === 'ErrImagePull' || context.waiting?.reason === 'RegistryUnavailable',
  isStartFailure: ({ context }: GuardArgs) => START_FAILURE_REASONS.has(context.waiting?.reason ?? ''),
  wantsRestart: ({ context }: GuardArgs) => wantsRestart(context),
  mayRestartNow: ({ context }: GuardArgs) => wantsRestart(context) && context.restartDelayMs === 0,
  isReadiness: ({ event }: GuardArgs) => probeEvent(event).probe === 'readiness',
  isStartup: ({ event }: GuardArgs) => probeEvent(event).probe === 'startup' && probeEvent(event).ok,
};

/** Start failures that stay in the status briefly before CrashLoopBackOff replaces them. */
const START_FAILURE_REASONS = new Set(['RunContainerError', 'PostStartHookError']);
