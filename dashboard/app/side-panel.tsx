// The selected actor beside the map: its statechart or its state, and its latest messages.
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { isRoutine } from '../model/conversation.ts';
import { isUnhealthy } from '../model/states.ts';
import { useActor } from './actor.ts';
import { ActorChart, ActorTitle, MessageList } from './actor-parts.tsx';
import { DeletedPodLogs, hasPods } from './deleted-pods.tsx';
import { HandlerState } from './handler-cards.tsx';
import { canSendTo, usePage } from './page.ts';
import { Containers, Logs } from './pod-parts.tsx';

/** The number of messages shown. The Timeline view has less room. */
const MAX_LINES = { map: 6, timeline: 2 };

export function SidePanel({ object }: { readonly object: string }): VNode {
  const page = usePage();
  const { href, route } = page;
  const actor = useActor(object);
  const count = route.view === 'timeline' ? MAX_LINES.timeline : MAX_LINES.map;
  const item = page.items.get(object);
  // The actor of a pod is `running` also while its containers fail.
  const showsPod = object.startsWith('pods.') && (route.view === 'map' || (!!item && isUnhealthy(item)));
  const hasFailed = route.at === undefined && !page.session.run && hasPods(object) && item?.health === 'bad';
  const hasLog = route.at === undefined && !page.session.run && !!item?.node;
  // In a narrow window, the panel takes the lower part of the map.
  useEffect(() => {
    const { activeElement } = document;
    if (activeElement?.closest('.map')) activeElement.scrollIntoView({ block: 'nearest' });
  }, []);
  return (
    <aside class="card panel" aria-label="Selected actor">
      <ActorTitle actor={actor}>
        <a class="icon" aria-label="Clear the selection" href={href({ object: undefined })}>
          ×
        </a>
      </ActorTitle>
      {showsPod ? (
        <div class="details">
          <Containers actor={actor} isCompact />
          {hasLog && <Logs actor={actor} />}
        </div>
      ) : (
        <>
          {actor.hasHandlers ? <HandlerState actor={actor} /> : <ActorChart actor={actor} isCompact />}
          {hasFailed && <DeletedPodLogs key={object} actor={actor} isCompact />}
          <MessageList actor={actor} lines={actor.lines.filter((line) => !isRoutine(line)).slice(-count)} />
        </>
      )}
      <footer>
        <a class="button" href={href({ view: 'actor' })}>
          {object.startsWith('pods.') ? 'Open pod' : 'Open actor'}
        </a>
        <a class="button" href={href({ view: 'conversation' })}>
          Open conversation
        </a>
        {canSendTo(page, object) && (
          <a class="button" href={href({ view: 'actor', tab: 'send' })}>
            Send an event
          </a>
        )}
      </footer>
    </aside>
  );
}
