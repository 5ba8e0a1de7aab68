// The Actor view: the statechart or the state of handlers, timers and health, and tabs with the details. An
// inspection's `owner` is the host that runs the actor, and `intensity` is its failure limit per `periodMs`, as in OTP.
import type { ComponentChildren, VNode } from 'preact';
import type { ActorInspection } from '../../messaging/inspection.ts';
import type { FailureCause } from '../../schemas/custom/failures.ts';
import { readableError } from '../../schemas/custom/work-names.ts';
import { healthOf } from '../model/actor-health.ts';
import { isBookkeeping } from '../model/names.ts';
import type { ActorFailures } from '../model/protocol.ts';
import { isUnhealthy, stateLabel, timerLabel } from '../model/states.ts';
import { timeLabel } from '../timeline/axis.ts';
import { type Actor, POLL_MS, useActor } from './actor.ts';
import { ActorChart, ActorLink, ActorTitle, dueText, NoSelection, Stack } from './actor-parts.tsx';
import { ActorTabs } from './actor-tabs.tsx';
import { apiUrl } from './api.ts';
import { HandlerCards } from './handler-cards.tsx';
import { ProblemNotice } from './notices.tsx';
import { canRepair, isUsersActor, partyIn, usePage } from './page.ts';
import { Containers, Traffic } from './pod-parts.tsx';
import { useQuery } from './query.ts';
import { RepairBar } from './repairs.tsx';

/** Undefined while they are unknown. */
type DeadLetters = ActorFailures | undefined;

export function ActorView(): VNode {
  const { object } = usePage().route;
  return object ? <SelectedActor key={object} object={object} /> : <NoSelection />;
}

function SelectedActor({ object }: { readonly object: string }): VNode {
  const page = usePage();
  const { route, session } = page;
  const actor = useActor(object);
  const { data, problem } = actor.inspection;
  const isPresent = route.at === undefined && !session.run;
  const isUsers = isUsersActor(page, object) || data?.waits !== undefined;
  const found = useQuery<DeadLetters>(
    isUsers && isPresent ? apiUrl('deadletter', { key: object }) : undefined,
    {
      reloadKey: data?.actor?.revision,
      pollIntervalMs: 4 * POLL_MS,
    },
  );
  const letters = isUsers ? found.data : {};
  if (problem && !data) return <ProblemNotice problem={problem} />;
  const summary =
    data && isPresent ? (
      <ActorSummary inspection={data} letters={letters} hasHandlers={actor.hasHandlers} />
    ) : undefined;
  if (object.startsWith('pods.'))
    return (
      <div class="actor of-pod">
        <ActorTitle actor={actor}>
          <References actor={actor} />
        </ActorTitle>
        <section class="card scroll">
          <Containers actor={actor} />
        </section>
        {isPresent && <Traffic actor={actor} />}
        <ActorTabs actor={actor} summary={summary} />
      </div>
    );
  return (
    <div class={actor.hasHandlers ? 'actor of-handlers' : 'actor'}>
      <ActorTitle actor={actor}>
        <References actor={actor} />
        {canRepair(page, object) && <RepairBar actor={actor} />}
      </ActorTitle>
      {!actor.hasHandlers && (
        <section class="card chart" aria-label="Statechart">
          <ActorChart actor={actor} />
        </section>
      )}
      <div class="stack">
        {summary}
        {isUsers && route.at === undefined && <FailedWork actor={actor} letter={letters?.cause} />}
        <ActorTabs actor={actor} />
      </div>
      {actor.hasHandlers && <HandlerCards actor={actor} />}
    </div>
  );
}

/** What the summary has no room for: the stack of a stuck actor, and its dead letters. */
function FailedWork({
  actor,
  letter,
}: {
  readonly actor: Actor;
  readonly letter?: FailureCause;
}): VNode | null {
  const { href } = usePage();
  const stack = actor.inspection.data?.actor?.stuck?.stack;
  if (!stack && !letter) return null;
  return (
    <section class="card cause" aria-label="Failed work" data-health="bad">
      {stack && <Stack stack={stack} />}
      {letter && (
        <p>
          <strong class="status">It has dead letters,</strong> such as <code>{letter.name}</code>:{' '}
          {readableError(letter.message)}
          <br />
          <a href={href({ view: 'failures' })}>Cause {letter.cause}</a>
        </p>
      )}
    </section>
  );
}

function References({ actor }: { readonly actor: Actor }): VNode {
  const page = usePage();
  return (
    <nav class="references" aria-label="Related objects">
      {actor.details.data?.references.map((key) => (
        <a key={key} class="button" href={page.href({ object: key, tab: undefined })}>
          <span class="muted">{partyIn(page, key).kind}</span> {partyIn(page, key).name}
        </a>
      ))}
    </nav>
  );
}

function SummaryField({
  name,
  children,
}: {
  readonly name: string;
  readonly children: ComponentChildren;
}): VNode {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

function MachineFields({
  actor,
  note,
}: {
  readonly actor: NonNullable<ActorInspection['actor']>;
  readonly note?: string;
}): VNode {
  const { nowMs } = usePage().live;
  const timers = actor.timers.filter(({ name }) => !isBookkeeping(name));
  return (
    <>
      <SummaryField name="State of the actor">
        <strong>{stateLabel(actor.state)}</strong>
        <small>{note ?? `${actor.settled ? 'Settled' : 'Working'}, revision ${actor.revision}`}</small>
      </SummaryField>
      <SummaryField name="Timers">
        {timers.length === 0 && <strong>None</strong>}
        {timers.map(({ name, label, method, dueMs }) => (
          <div key={name}>
            <strong>{method ?? label ?? timerLabel(name)}</strong>
            <small>{dueText(dueMs - nowMs)}</small>
          </div>
        ))}
      </SummaryField>
    </>
  );
}

/** What an actor of handlers does or waits for. Its timers have their own card. */
function Activity({ inspection: { actor, waits = [] } }: { readonly inspection: ActorInspection }): VNode {
  const { nowMs } = usePage().live;
  const shown = waits.filter(({ reason }) => reason !== 'Timer');
  return (
    <SummaryField name="Activity">
      <strong>{actor?.state === 'running' ? 'Running a handler' : 'Idle'}</strong>
      {shown.length === 0 && <small>Revision {actor?.revision}</small>}
      {shown.map(({ text, actors, dueMs }, index) => (
        <small key={index}>
          {text}
          {actors?.map((key) => (
            <span key={key}>
              {' '}
              <ActorLink object={key} />
            </span>
          ))}
          {dueMs !== undefined &&
            ` ${dueText(dueMs - nowMs)
              .replace(/^Due/, 'is due')
              .toLowerCase()}`}
        </small>
      ))}
    </SummaryField>
  );
}

interface SummaryProps {
  readonly inspection: ActorInspection;
  readonly letters: DeadLetters;
  readonly hasHandlers: boolean;
}

function ActorSummary({ inspection, letters, hasHandlers }: SummaryProps): VNode | null {
  const page = usePage();
  const own = healthOf(inspection, letters, page.live.nowMs, partyIn(page, page.route.object!).kind);
  // An actor that works can stand for an object that does not.
  const item = page.items.get(page.route.object!);
  const isFailing = own.tone === 'good' && item?.reason !== undefined && isUnhealthy(item);
  const { tone, title, detail } = isFailing
    ? { tone: item.health, title: item.cause ?? item.status, detail: item.reason }
    : own;
  const { actor, owner } = inspection;
  if (!actor) return null;
  const activation = owner?.activation;
  const supervision =
    owner && `${activation?.failures ?? 0} of ${owner.intensity} failures in ${timeLabel(owner.periodMs)}`;
  const health = (
    <SummaryField name="Health">
      <strong class="status" data-health={tone}>
        {title}
      </strong>
      <small>{detail ?? (hasHandlers && tone === 'good' ? 'No failed work is waiting' : supervision)}</small>
    </SummaryField>
  );
  const isMisleading = isFailing && item.node && actor.state === 'running';
  const note = isMisleading ? 'A node has the pod, whether or not its containers work' : undefined;
  return (
    <dl class="card vitals">
      {isFailing && health}
      {hasHandlers ? <Activity inspection={inspection} /> : <MachineFields actor={actor} note={note} />}
      {!isFailing && health}
      <SummaryField name="Host">
        <strong>{owner ? `${owner.host}, shard ${owner.shard}` : 'None'}</strong>
        <small>
          {activation
            ? `Mailbox ${activation.mailbox}/${owner.mailboxLimit}, effects ${activation.effects}`
            : 'Not in memory'}
        </small>
      </SummaryField>
    </dl>
  );
}
