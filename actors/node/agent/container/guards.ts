// The questions by which a container's machine chooses its way. Pure: each looks at what is known and at one event.
import { eventOf } from '../../../kernel/registry/machine-types.ts';
import { type ContainerContext, type ContainerEvent, seenIn, wantsRestart } from './run.ts';

interface Asked {
  readonly context: ContainerContext;
  readonly event: ContainerEvent;
}

/** An exit announced but not yet seen is looked for so often before it counts as a false alarm. */
const MOST_LOOKS = 5;

const isEnding = (context: ContainerContext) => context.endBy !== undefined;
const stop = (event: ContainerEvent) => eventOf(event, 'container.stop');
const turned = (event: ContainerEvent) => eventOf(event, 'probe.turned');

export const containerGuards = {
  isStopAsked: ({ context }: Asked) => context.isStopAsked,
  /** Nobody waits for a hook that has no time. */
  isForced: ({ event }: Asked) => stop(event).by <= stop(event).at,
  isSooner: ({ context, event }: Asked) => stop(event).by < (context.endBy ?? Number.POSITIVE_INFINITY),
  mustPreStop: ({ context, event }: Asked) =>
    context.settings.hasPreStop && stop(event).by > stop(event).at && context.current?.state === 'running',
  hasPreStop: ({ context }: Asked) => context.settings.hasPreStop,
  mustPostStart: ({ context }: Asked) => context.settings.hasPostStart && !context.isHooked,
  hasEnded: ({ event }: Asked) => seenIn(event).observation.state === 'exited',
  isCreated: ({ event }: Asked) => seenIn(event).observation.state === 'created',
  /** Its start went unanswered, and it did start. */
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

/** Failures to start that are shown for a moment before the back-off. */
const NOTICED = new Set(['RunContainerError', 'PostStartHookError']);
