// Guards of the container machine. Each is a pure function of the context and one event.
import { eventOf } from '../../../kernel/registry/machine-types.ts';
import { type ContainerContext, type ContainerEvent, seenIn, wantsRestart } from './run.ts';

interface Asked {
  readonly context: ContainerContext;
  readonly event: ContainerEvent;
}

/** Inspections after an exit event before the event is treated as spurious. */
const MOST_LOOKS = 5;

const isEnding = (context: ContainerContext) => context.endBy !== undefined;
const stop = (event: ContainerEvent) => eventOf(event, 'container.stop');
const turned = (event: ContainerEvent) => eventOf(event, 'probe.turned');

export const containerGuards = {
  isStopAsked: ({ context }: Asked) => context.isStopAsked,
  /** The grace period is zero, so the preStop hook is not awaited. */
  isForced: ({ event }: Asked) => stop(event).by <= stop(event).at,
  isSooner: ({ context, event }: Asked) => stop(event).by < (context.endBy ?? Number.POSITIVE_INFINITY),
  mustPreStop: ({ context, event }: Asked) =>
    context.settings.hasPreStop && stop(event).by > stop(event).at && context.current?.state === 'running',
  hasPreStop: ({ context }: Asked) => context.settings.hasPreStop,
  mustPostStart: ({ context }: Asked) => context.settings.hasPostStart && !context.isHooked,
  hasEnded: ({ event }: Asked) => seenIn(event).observation.state === 'exited',
  isCreated: ({ event }: Asked) => seenIn(event).observation.state === 'created',
  /** The start call failed or timed out, but the container did start. */
  hasStarted: ({ context, event }: Asked) =>
    !isEnding(context) &&
    context.current?.state === 'created' &&
    seenIn(event).observation.state === 'running',
  isRunning: ({ event }: Asked) => seenIn(event).observation.state === 'running',
  isFalseAlarm: ({ context }: Asked) => context.looks >= MOST_LOOKS && !isEnding(context),
  isStillThere: ({ context }: Asked) => context.looks >= MOST_LOOKS && isEnding(context),
  isExitHeard: ({ context }: Asked) => context.exitHeard,
  isPermanent: ({ event }: Asked) => eventOf(event, 'container.refused').permanent,
  isPullFailure: ({ context }: Asked) =>
    context.waiting?.reason === 'ErrImagePull' || context.waiting?.reason === 'RegistryUnavailable',
  isNoticed: ({ context }: Asked) => NOTICED.has(context.waiting?.reason ?? ''),
  wantsRestart: ({ context }: Asked) => wantsRestart(context),
  mayRestartNow: ({ context }: Asked) => wantsRestart(context) && context.restartDelayMs === 0,
  isReadiness: ({ event }: Asked) => turned(event).probe === 'readiness',
  isStartup: ({ event }: Asked) => turned(event).probe === 'startup' && turned(event).ok,
};

/** Start failures that stay in the status briefly before CrashLoopBackOff replaces them. */
const NOTICED = new Set(['RunContainerError', 'PostStartHookError']);
