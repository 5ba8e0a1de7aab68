// The form that sends an event to an actor of a user's kind.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { RESERVED_EVENT } from '../../messaging/user-event.ts';
import { isActive } from '../model/states.ts';
import type { Actor } from './actor.ts';
import { apiUrl, type Outcome, outcomeOfError, post } from './api.ts';
import { Notice } from './notices.tsx';

async function send(key: string, body: string): Promise<Outcome> {
  try {
    const { handled } = await post<{ handled: boolean }>(apiUrl('send', { key }), body);
    return handled
      ? { tone: 'good', title: 'Applied' }
      : { tone: 'warn', title: 'Not handled in this state' };
  } catch (error) {
    return outcomeOfError(error);
  }
}

/** The methods, or the events that lead out of the current state. The statechart lacks those without a target. */
function suggestions({ inspection, state }: Actor): string[] {
  const methods = inspection.data?.owner?.methods;
  if (methods) return methods.flatMap(({ name, sort }) => (sort === 'query' ? [] : name));
  const { transitions = [] } = inspection.data?.owner?.statechart ?? {};
  const types = transitions.flatMap(({ from, events }) =>
    from === '' || isActive(from, state) ? events : [],
  );
  return [...new Set(types)].filter(
    (type) => !RESERVED_EVENT.test(type) && !/^(after |done$|error$)|\*$/.test(type),
  );
}

export function SendForm({ actor }: { readonly actor: Actor }): VNode {
  const [text, setText] = useState('{ "type": "" }');
  const [outcome, setOutcome] = useState<Outcome | 'sending'>();
  const input = actor.hasHandlers ? ', "input": null' : '';
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    setOutcome('sending');
    setOutcome(await send(actor.key, text));
  };
  return (
    <form class="send" onSubmit={submit}>
      <div class="controls">
        {suggestions(actor).map((type) => (
          <button
            key={type}
            type="button"
            onClick={() => setText(`{ "type": ${JSON.stringify(type)}${input} }`)}
          >
            {type}
          </button>
        ))}
      </div>
      <textarea
        aria-label="Event as JSON"
        rows={5}
        spellcheck={false}
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
      <div class="controls">
        <button type="submit" disabled={outcome === 'sending'}>
          Send
        </button>
      </div>
      {typeof outcome === 'object' && (
        <Notice tone={outcome.tone} title={outcome.title}>
          {outcome.message}
        </Notice>
      )}
    </form>
  );
}
