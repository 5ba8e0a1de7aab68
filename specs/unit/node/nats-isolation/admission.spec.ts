// Which pods the proxy admits, and what it keeps for them.
import { isOnThisNode } from '../../../../drivers/network/pod-listeners.ts';
import { readCreds } from '../../../../messaging/nats/trust.ts';
import { privateKeyOf, signNonce } from '../../../../messaging/nats/user-key.ts';
import { memoryProxy } from '../../../support/memory-nats-proxy.ts';

function admission() {
  const world = memoryProxy();
  const isAccepted = async ({ creds }: { creds: string }, nonce = 'nonce') => {
    const { jwt, seed } = readCreds(creds, 'spec');
    const { pod, served } = world.open();
    await world.clock.until(served);
    pod.send(`CONNECT ${JSON.stringify({ jwt, sig: signNonce(privateKeyOf(seed), nonce) })}\r\n`);
    await world.clock.advance(0);
    return !pod.text.includes('Authorization Violation');
  };
  return { ...world, isAccepted };
}

test("a pod logs in with its latest substitute, and a signature of this connection's nonce", async () => {
  const { admit, isAccepted } = admission();
  const [first, second] = [await admit('pod'), await admit('pod')];
  expect([await isAccepted(first), await isAccepted(second, 'other'), await isAccepted(second)]).toEqual([
    false,
    false,
    true,
  ]);
});

test('a pod that is not retained can no longer log in', async () => {
  const { admit, proxy, isAccepted } = admission();
  const [kept, gone] = [await admit('kept'), await admit('gone')];
  proxy.retain(['kept']);
  expect([await isAccepted(kept), await isAccepted(gone), [...proxy.traffic().keys()]]).toEqual([
    true,
    false,
    ['kept'],
  ]);
});

test('a burst of subscriptions is reported once, and not for a pod that is gone', async () => {
  const { clock, connect, proxy } = admission();
  const reported: string[] = [];
  proxy.onSubscribed = (uid) => reported.push(uid);
  for (const uid of ['kept', 'gone']) (await connect(uid)).pod.send('SUB a 1\r\nSUB b 2\r\n');
  await clock.advance(0);
  proxy.release('gone');
  await clock.advance(20);
  expect(reported).toEqual(['kept']);
});

test('a connection that has ended holds none of the bytes of its pod', async () => {
  const { clock, connect, proxy } = admission();
  const { pod } = await connect();
  const { record, connections } = (proxy as any).pods.get('pod');
  pod.send('PUB unfinished');
  await clock.advance(0);
  expect(record.heldBytes).toBeGreaterThan(0);
  pod.send(null);
  await clock.advance(0);
  expect([record.heldBytes, connections.size]).toEqual([0, 0]);
});

test("only the node's pods and the node itself may connect", () => {
  const sources = ['10.9.0.2', '127.0.0.1', '203.0.113.1', ''];
  expect(sources.map((source) => isOnThisNode(source, '10.9.0.0/24'))).toEqual([true, true, false, false]);
});
