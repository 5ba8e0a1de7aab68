// The Actor view: the statechart with the current state, timers and supervision, and tabs with the details. An
// inspection's `owner` is the host that runs the actor, and `intensity` is its failure limit per `periodMs`, as in OTP.
import type { ComponentChildren, VNode } from 'preact';
import type { ActorInspection } from '../../messaging/inspection.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { type FailureCause, OVERDUE_MS } from '../../schemas/custom/failures.ts';
import { readableError } from '../../schemas/custom/work-names.ts';
import { stateLabel, timerLabel } from '../model/states.ts';
import { timeLabel } from '../timeline/axis.ts';
import { type Actor, POLL_MS, useActor } from './actor.ts';
import { ActorChart, ActorTitle, NoSelection, Stack } from './actor-parts.tsx';
import { ActorTabs } from './actor-tabs.tsx';
import { apiUrl } from './api.ts';
import { ProblemNotice } from './notices.tsx';
import { canRepair, isUsersActor, partyIn, usePage } from './page.ts';
import { useQuery } from './query.ts';
import { RepairBar } from './repairs.tsx';

export function ActorView(): VNode {
  const { object } = usePage().route;
  return object ? <SelectedActor key={object} object={object} /> : <NoSelection />;
}

function SelectedActor({ object }: { readonly object: string }): VNode {
  const page = usePage();
  const { route, session } = page;
  const actor = useActor(object);
  const { data, problem } = actor.inspection;
  if (problem && !data) return <ProblemNotice problem={problem} />;
  return (
    <div class="actor">
      <ActorTitle actor={actor}>
        <References actor={actor} />
        {canRepair(page, object) && <RepairBar actor={actor} />}
      </ActorTitle>
      <section class="card chart" aria-label="Statechart">
        <ActorChart actor={actor} />
      </section>
      <div class="stack">
        {data && route.at === undefined && !session.run && <ActorSummary inspection={data} />}
        {isUsersActor(page, object) && route.at === undefined && <FailedWork actor={actor} />}
        <ActorTabs actor={actor} />
      </div>
    </div>
  );
}

/** What the summary has no room for: the stack of a stuck actor, and its dead letters. */
function FailedWork({ actor }: { readonly actor: Actor }): VNode | null {
  const { href, session } = usePage();
  const stored = actor.inspection.data?.actor;
  const url = session.run ? undefined : apiUrl('deadletter', { key: actor.key });
  const options = { reloadKey: stored?.revision, pollIntervalMs: 4 * POLL_MS };
  const letter = useQuery<{ cause?: FailureCause }>(url, options).data?.cause;
  const stack = stored?.stuck?.stack;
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

function dueText(inMs: number): string {
  if (inMs <= -OVERDUE_MS) return `Was due ${humanDuration(-inMs)} ago`;
  return `Due in ${inMs > 600_000 ? humanDuration(inMs) : timeLabel(Math.max(0, Math.round(inMs / 1_000) * 1_000))}`;
}

function ActorSummary({
  inspection: { actor, owner },
}: {
  readonly inspection: ActorInspection;
}): VNode | null {
  const { nowMs } = usePage().live;
  if (!actor) return null;
  const { quarantine, stuck, timers, settled } = actor;
  const activation = owner?.activation;
  return (
    <dl class="card vitals">
      <SummaryField name="State">
        <strong>{stateLabel(actor.state)}</strong>
        <small>{`${settled ? 'Settled' : 'Working'}, revision ${actor.revision}`}</small>
      </SummaryField>
      <SummaryField name="Timers">
        {timers.length === 0 && <strong>None</strong>}
        {timers.map(({ name, dueMs }) => (
          <div key={name}>
            <strong>{timerLabel(name)}</strong>
            <small>{dueText(dueMs - nowMs)}</small>
          </div>
        ))}
      </SummaryField>
      <SummaryField name="Supervision">
        <strong
          class="status"
          data-health={quarantine || stuck ? 'bad' : activation?.failures ? 'warn' : 'good'}
        >
          {quarantine ? 'Quarantined' : stuck ? 'Stuck' : activation?.failures ? 'Retrying' : 'Healthy'}
        </strong>
        <small>
          {quarantine
            ? `Since ${quarantine.since}, on ${quarantine.event}: ${quarantine.message}`
            : stuck
              ? `Since ${stuck.since}, ${stuck.reason}: ${readableError(stuck.message)}`
              : owner &&
                `${activation?.failures ?? 0} of ${owner.intensity} failures in ${timeLabel(owner.periodMs)}`}
        </small>
      </SummaryField>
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
