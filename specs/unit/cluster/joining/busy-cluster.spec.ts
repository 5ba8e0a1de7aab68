// Commands that manage credentials wait for a host that is busy or slow.
import { serveAddressedRequests } from '../../../../actors/cluster/joining/first-responder.ts';
import {
  keyHolderKey,
  keyHolderRecord,
  listKeyHolders,
  revokeSelfIssued,
} from '../../../../actors/cluster/joining/key-holder.ts';
import { updatePlainRecord } from '../../../../actors/runtime/index.ts';
import { requestSigner } from '../../../../daemon/join/signer.ts';
import { type KeysConnection, persist } from '../../../../daemon/rotation/requests.ts';
import { encode, respondError } from '../../../../messaging/envelope.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../../messaging/memory/index.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { TroupeError } from '../../../../schemas/errors.ts';

const subjects = subjectsOf('dev');
const BUSY = new TroupeError('TOO_MANY_REQUESTS', 'the host is busy');

function start() {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom('busy') });
  return { clock, bus: network.bus('client'), host: network.bus('host'), store: network.store('client') };
}

test('a request to the signer is sent again after a 429', async () => {
  const { clock, bus, host } = start();
  let requests = 0;
  serveAddressedRequests(host, subjects.trust('revoke'), 'h1', async (message) => {
    requests += 1;
    if (requests < 3) respondError(message, BUSY);
    else message.respond(encode({ requests }));
  });
  await clock.until(host.flush());
  const context = { cluster: 'dev', server: '', creds: 'admin.creds' };
  expect(await clock.until(requestSigner({ bus, clock, context }, 'revoke', {}))).toEqual({ requests: 3 });
});

test('a signer that needs 12 s for each request is waited for', async () => {
  const { clock, bus, host } = start();
  serveAddressedRequests(host, subjects.trust('revoke'), 'h1', async (message) => {
    clock.after(12_000, () => message.respond(encode({ done: true })));
  });
  await clock.until(host.flush());
  const context = { cluster: 'dev', server: '', creds: 'admin.creds' };
  expect(await clock.until(requestSigner({ bus, clock, context }, 'revoke', {}))).toEqual({ done: true });
});

test('a step of a rotation is repeated after a 429, until its deadline', async () => {
  const { clock } = start();
  const connection = { world: { clock }, signal: new AbortController().signal } as unknown as KeysConnection;
  const busyFor = (ms: number) => {
    const until = clock.monotonic() + ms;
    return async () => (clock.monotonic() < until ? Promise.reject(BUSY) : 'done');
  };
  expect(await clock.until(persist(connection, 10_000, busyFor(5_000)))).toBe('done');
  await expect(clock.until(persist(connection, 10_000, busyFor(60_000)))).rejects.toBe(BUSY);
});

test.each([
  [15_000, ['h1']],
  [25_000, []],
])(
  'after a revoked host took %d ms to replace its credentials, the key holders are %j',
  async (ms, expected) => {
    const { clock, bus, host, store } = start();
    const bucket = await clock.until(store.bucket('objects'));
    const credentials = [{ role: 'host', name: 'h1', publicKey: 'U1', issuedAt: 0 }] as const;
    const record = keyHolderRecord({ host: 'h1', credentials });
    await clock.until(updatePlainRecord(bucket, keyHolderKey('h1'), () => record));
    host.subscribe(subjects.keyHolder('h1', 'reissue'), (message) => {
      clock.after(ms, () => message.respond(encode({})));
    });
    await clock.until(host.flush());
    const selector = { role: 'host', name: 'h1', replace: ['U1'] };
    await clock.until(revokeSelfIssued({ bucket, bus, clock, subjects }, selector));
    expect((await clock.until(listKeyHolders(bucket))).map((holder) => holder.host)).toEqual(expected);
  },
);
