// The assistant's page. It imports only types from the server's files.
/** @jsxRuntime automatic */
/** @jsxImportSource react */
import { useSelector } from '@xstate/react';
import { useCallback, useEffect, useMemo, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { remoteActor, remoteLog } from 'troupe/browser';
import type { Chat } from './chat.ts';
import type { Mail } from './mail.ts';
import type { OpenChats } from './server.ts';

const urlOf = (id: string) => `/actors/chats/${encodeURIComponent(id)}`;

function Page() {
  const [list, setList] = useState<OpenChats>();
  const [id, setId] = useState(location.hash.slice(1));
  const refresh = useCallback(async (): Promise<void> => {
    const response = await fetch('/chats').catch(() => undefined);
    if (response?.ok) setList(await response.json());
    else setTimeout(refresh, 2_000);
  }, []);
  useEffect(() => {
    window.onhashchange = () => setId(location.hash.slice(1));
    void refresh();
  }, [refresh]);
  const isOwn = list !== undefined && id.startsWith(`${list.user}:`);
  useEffect(() => {
    if (list && !isOwn) location.replace(`#${list.user}:${Date.now().toString(36)}`);
  }, [list, isOwn]);
  return (
    <>
      <nav>
        <h1>Assistant</h1>
        <button type="button" onClick={() => setId('')}>
          New chat
        </button>
        {list?.chats.map((chat) => (
          <a key={chat.id} href={`#${chat.id}`} aria-current={chat.id === id}>
            {chat.title || 'Untitled'}
          </a>
        ))}
      </nav>
      {isOwn ? <Conversation key={id} id={id} onChange={refresh} /> : <output>connecting</output>}
    </>
  );
}

function Conversation({ id, onChange }: { id: string; onChange: () => void }) {
  const chat = useMemo(() => remoteActor<typeof Chat>(urlOf(id)), [id]);
  const snapshot = useSelector(chat, (now) => now);
  const { title, mail, call = 0 } = snapshot.context;
  const { answer = '' } = snapshot.progress;
  const isClosed = snapshot.matches('closed');
  const [problem, setProblem] = useState('');
  const send = (event: Parameters<typeof chat.send>[0]) =>
    void chat.send(event).then(
      () => setProblem(''),
      (error: Error) => setProblem(error.message),
    );
  useEffect(() => {
    if (title || isClosed) onChange();
  }, [title, isClosed, onChange]);
  return (
    <main>
      <header>
        <h2>{title || 'New chat'}</h2>
        <output>{snapshot.connected ? `${snapshot.value}` : 'connecting'}</output>
        <button type="button" disabled={!snapshot.exists || isClosed} onClick={() => send({ type: 'close' })}>
          Close
        </button>
      </header>
      <section>
        <div>
          <Messages id={id} />
          {snapshot.matches('answering') && <p className="assistant streaming">{answer}</p>}
          {snapshot.matches('approving') && mail && (
            <Approval mail={mail} decide={(type) => send({ type, call })} />
          )}
          {problem && <p role="alert">{problem}</p>}
        </div>
      </section>
      <form action={(form) => send({ type: 'say', text: `${form.get('text')}` })}>
        <input name="text" placeholder="Message" autoComplete="off" required disabled={isClosed} />
        {snapshot.matches('answering') && (
          <button type="button" onClick={() => send({ type: 'stop', shown: answer.slice(0, 16_000) })}>
            Stop
          </button>
        )}
        <button type="submit" className="primary" disabled={isClosed}>
          Send
        </button>
      </form>
    </main>
  );
}

function Messages({ id }: { id: string }) {
  const log = useMemo(() => remoteLog<typeof Chat>(urlOf(id), { last: 50 }), [id]);
  const { entries, hasEarlier } = useSelector(log, (now) => now);
  return (
    <>
      {hasEarlier && (
        <button type="button" onClick={() => log.loadEarlier(50)}>
          Earlier messages
        </button>
      )}
      {entries.map(({ position, value }) => (
        <article key={position} className={value.role}>
          {value.text}
        </article>
      ))}
    </>
  );
}

function Approval({ mail, decide }: { mail: Mail; decide: (type: 'approve' | 'decline') => void }) {
  return (
    <aside>
      <strong>Mail to {mail.to}</strong>
      <blockquote>{mail.body}</blockquote>
      <button type="button" className="primary" onClick={() => decide('approve')}>
        Approve
      </button>
      <button type="button" onClick={() => decide('decline')}>
        Decline
      </button>
    </aside>
  );
}

createRoot(document.getElementById('root')!).render(<Page />);
