// The page of a booking. It imports only the type of the kind, so none of the server's code is in its bundle.
/** @jsxRuntime automatic */
/** @jsxImportSource react */
import { useSelector } from '@xstate/react';
import { useState } from 'react';
import { createRoot } from 'react-dom/client';
import { remoteActor } from 'troupe/browser';
import type { Booking } from '../kinds/booking.ts';

location.hash ||= crypto.randomUUID();
const booking = remoteActor<typeof Booking>(`/actors/bookings/${encodeURIComponent(location.hash.slice(1))}`);

function Page() {
  const state = useSelector(booking, ({ status, value }) => (status === 'loading' ? status : `${value}`));
  const isFree = useSelector(booking, (snapshot) => snapshot.matches('free'));
  const canPay = useSelector(booking, (snapshot) => snapshot.matches('held') || snapshot.matches('declined'));
  const canCancel = useSelector(booking, ({ status, exists }) => status === 'active' && exists);
  const receipt = useSelector(booking, ({ context }) => context.receipt);
  const connected = useSelector(booking, (snapshot) => snapshot.connected);
  const [card, setCard] = useState('4242');
  const [problem, setProblem] = useState('');
  const send = (event: Parameters<typeof booking.send>[0]) => () =>
    booking.send(event).then(
      () => setProblem(''),
      (error: Error) => setProblem(error.message),
    );
  return (
    <main>
      <h1>Your seat</h1>
      <p>
        <output>{state}</output> {!connected && <em>Connecting…</em>}
      </p>
      <button type="button" disabled={!isFree} onClick={send({ type: 'hold', cents: 1_200 })}>
        Hold
      </button>
      <input aria-label="Card" value={card} onChange={({ target }) => setCard(target.value)} />
      <button type="button" disabled={!canPay} onClick={send({ type: 'pay', card })}>
        Pay
      </button>
      <button type="button" disabled={!canCancel} onClick={send({ type: 'cancel' })}>
        Cancel
      </button>
      {receipt && <p id="receipt">{receipt}</p>}
      {problem && <p role="alert">{problem}</p>}
    </main>
  );
}

createRoot(document.getElementById('root')!).render(<Page />);
