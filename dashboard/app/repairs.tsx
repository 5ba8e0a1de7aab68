// The buttons that repair an actor of a user's kind, and the dialog that confirms a repair.
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { RepairResult, StoredActorState } from '../../messaging/actor-operations.ts';
import { idOf } from '../../schemas/custom/actor-name.ts';
import { counted } from '../../schemas/custom/failure-text.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { difference } from '../../schemas/patch/difference.ts';
import type { Repair } from '../model/protocol.ts';
import type { Actor } from './actor.ts';
import { apiUrl, type Outcome, outcomeOfError, post } from './api.ts';
import { Notice } from './notices.tsx';
import { partyIn, usePage } from './page.ts';

/** The repairs that destroy something, with the text that confirms each. */
const WARNINGS: Partial<Record<Repair, readonly [action: string, text: string]>> = {
  cancel: [
    'Cancel the work',
    'Its failed work is given up: an invocation takes its onError, and a call fails.',
  ],
  delete: ['Delete', 'Its machine cleans up, and the actor is removed. Its history stays for a while.'],
  forcedelete: [
    'Delete by force',
    'The actor is removed without cleanup, and its unsent messages are dropped.',
  ],
  erase: [
    'Erase',
    'The actor is removed with its history, log, replies and dead letters. This cannot be undone.',
  ],
};

const DONE: Partial<Record<Repair, string>> = {
  pause: 'Paused',
  resume: 'Resumed',
  edit: 'Edited',
  delete: 'Deleted',
  forcedelete: 'Deleted',
  erase: 'Erased',
};

function outcomeOf(verb: Repair, { work, messages, skipped }: RepairResult): Outcome {
  if (DONE[verb]) return { tone: 'good', title: DONE[verb] };
  if (skipped) {
    const message = `Redelivered ${counted(messages, 'message')}. "troupe actor redeliver" lists the others.`;
    return { tone: 'warn', title: `Skipped ${counted(skipped, 'dead letter')}`, message };
  }
  if (work + messages === 0) return { tone: 'warn', title: `Nothing to ${verb}` };
  const message = messages > 0 ? `Redelivered ${counted(messages, 'message')}.` : undefined;
  return { tone: 'good', title: verb === 'retry' ? 'Retried' : 'Cancelled', message };
}

export function RepairBar({ actor }: { readonly actor: Actor }): VNode {
  const id = idOf({ metadata: partyIn(usePage(), actor.key) });
  const [outcome, setOutcome] = useState<Outcome | 'busy'>();
  const [asked, setAsked] = useState<Repair>();
  const [stored, setStored] = useState<StoredActorState>();
  const url = apiUrl('repair', { key: actor.key });
  const perform = async (verb: Repair): Promise<void> => {
    setAsked(undefined);
    setOutcome('busy');
    try {
      const result = await post<RepairResult & StoredActorState>(url, { verb });
      if (verb === 'read') setStored(result);
      setOutcome(verb === 'read' ? undefined : outcomeOf(verb, result));
    } catch (error) {
      setOutcome(outcomeOfError(error));
    }
  };
  const exists = actor.state !== undefined;
  const button = (verb: Repair, label: string, isPossible = exists) => (
    <button
      type="button"
      class={WARNINGS[verb] && 'danger'}
      disabled={outcome === 'busy' || !isPossible}
      onClick={() => (WARNINGS[verb] ? setAsked(verb) : void perform(verb))}
    >
      {label}
    </button>
  );
  const closeEdit = (result?: Outcome): void => {
    setStored(undefined);
    setOutcome(result);
  };
  return (
    <section class="repairs" aria-label="Repairs">
      <div class="controls">
        {button('retry', 'Retry', true)}
        {actor.details.data?.isPaused ? button('resume', 'Resume') : button('pause', 'Pause')}
        {button('read', 'Edit…')}
        {button('cancel', 'Cancel work…')}
        {button('delete', 'Delete…')}
        {button('erase', 'Erase…', true)}
      </div>
      {typeof outcome === 'object' && (
        <Notice tone={outcome.tone} title={outcome.title}>
          {outcome.message}
        </Notice>
      )}
      {asked && (
        <Confirmation id={id} verb={asked} onChange={setAsked} onConfirm={() => void perform(asked)} />
      )}
      {stored && <EditDialog actor={actor} url={url} stored={stored} onClose={closeEdit} />}
    </section>
  );
}

interface ConfirmationProps {
  readonly id: string;
  readonly verb: Repair;
  /** Undefined closes the dialog. */
  readonly onChange: (verb: Repair | undefined) => void;
  readonly onConfirm: () => void;
}

function Confirmation({ id, verb, onChange, onConfirm }: ConfirmationProps): VNode {
  const [action, warning] = WARNINGS[verb]!;
  const title =
    verb === 'cancel' ? `Cancel the work of ${id}?` : `${verb === 'erase' ? 'Erase' : 'Delete'} ${id}?`;
  const isForced = verb === 'forcedelete';
  return (
    <Dialog
      title={title}
      action={action}
      isDangerous
      onConfirm={onConfirm}
      onClose={() => onChange(undefined)}
    >
      <p>{warning}</p>
      {(isForced || verb === 'delete') && (
        <label>
          <input
            type="checkbox"
            checked={isForced}
            onChange={() => onChange(isForced ? 'delete' : 'forcedelete')}
          />{' '}
          By force, for an actor that is paused or cannot run
        </label>
      )}
    </Dialog>
  );
}

interface EditProps {
  readonly actor: Actor;
  readonly url: string;
  readonly stored: StoredActorState;
  readonly onClose: (outcome?: Outcome) => void;
}

/** The edit names the revision that was shown, so it fails if the actor has changed since. */
function EditDialog({ actor, url, stored, onClose }: EditProps): VNode {
  const [state, setState] = useState('');
  const [text, setText] = useState(JSON.stringify(stored.context, null, 2));
  const [problem, setProblem] = useState<Outcome>();
  useEffect(() => setProblem(undefined), [state, text]);
  const states = actor.inspection.data?.owner?.statechart.states.filter(({ type }) => type !== 'history');
  const save = async (): Promise<void> => {
    let context: unknown;
    try {
      context = JSON.parse(text);
      if (!isPlainObject(context)) throw new Error('it must be an object');
    } catch (error) {
      return setProblem({
        tone: 'bad',
        title: 'The context is not valid',
        message: (error as Error).message,
      });
    }
    const edit = {
      state: state || undefined,
      context: difference(stored.context, context),
      revision: stored.revision,
    };
    await post(url, { verb: 'edit', edit }).then(
      () => onClose({ tone: 'good', title: DONE.edit! }),
      (error) => setProblem(outcomeOfError(error)),
    );
  };
  return (
    <Dialog
      title="Edit the stored state"
      action="Save"
      onConfirm={() => void save()}
      onClose={() => onClose()}
    >
      <label>
        State
        <input
          list="states"
          placeholder="Unchanged"
          value={state}
          onInput={({ currentTarget }) => setState(currentTarget.value)}
        />
      </label>
      <datalist id="states">
        {states?.map(({ id }) => (
          <option key={id} value={id} />
        ))}
      </datalist>
      <label>
        Context
        <textarea
          rows={12}
          spellcheck={false}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
      </label>
      <p class="muted">A field that you remove or set to null gets its initial value.</p>
      {problem && (
        <Notice tone={problem.tone} title={problem.title}>
          {problem.message}
        </Notice>
      )}
    </Dialog>
  );
}

interface DialogProps {
  readonly title: string;
  /** The label of the button that confirms. */
  readonly action: string;
  readonly isDangerous?: boolean;
  readonly onConfirm: () => void;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** Enter does not confirm it, since the focus starts on a field or on the button that closes it. */
export function Dialog({ title, action, isDangerous, onConfirm, onClose, children }: DialogProps): VNode {
  const element = useRef<HTMLDialogElement>(null);
  useEffect(() => element.current?.showModal(), []);
  return (
    <dialog ref={element} class="card" aria-label={title} onClose={onClose}>
      <h2>{title}</h2>
      {children}
      <footer class="controls">
        <button type="button" onClick={onClose}>
          Close
        </button>
        <button type="button" class={isDangerous ? 'primary danger' : 'primary'} onClick={onConfirm}>
          {action}
        </button>
      </footer>
    </dialog>
  );
}
