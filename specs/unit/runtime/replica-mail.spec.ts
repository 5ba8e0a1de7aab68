import { ReplicaMail } from '../../../actors/runtime/index.ts';
import { decodeReply, encode } from '../../../messaging/envelope.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';

const SHARD = { group: 'carts', shard: 3 };
const MAILBOX = 'troupe.dev.mail.k3.carts.default.a';
const NO_RESPONDERS = { code: 'UNAVAILABLE', details: { noResponders: true } };

function twoReplicas() {
  const ports = { clock: new ManualClock(), random: seededRandom(1) };
  const network = memoryNetwork(ports);
  const setPeers = (mail: ReplicaMail, peers: object[], hasHeardAll = true) => {
    mail.hosts = { runningPeers: () => peers, hasHeardAll, hasRecentHeartbeat: true } as any;
  };
  const start = (name: string, shard: number) => {
    const mail = new ReplicaMail({
      world: { ...ports, bus: network.bus(name) } as any,
      cluster: 'dev',
      name,
    });
    setPeers(mail, []);
    mail.listen({ group: undefined, shard }, () => {});
    return mail;
  };
  const [owner, other] = [start('owner', 0), start('other', 1)];
  const received: string[] = [];
  const shard = owner.listen(SHARD, (message, mailbox) => message.respond(encode(received.push(mailbox))));
  other.directory.set(SHARD, owner);
  const ask = async (sender: Pick<ReplicaMail, 'request'>) =>
    decodeReply(await ports.clock.until(sender.request(MAILBOX, encode({}), { timeoutMs: 1_000 })));
  const client = network.bus('client');
  const beat = (fields: object) => {
    const heartbeat = { host: 'holder', number: 1, reads: {}, holds: [SHARD.shard], ...fields };
    client.publish('troupe.dev.beat.kind.carts.holder', encode(heartbeat));
    return ports.clock.advance(1);
  };
  return { network, owner, other, client, shard, received, ask, beat, setPeers };
}

test('a message arrives once, from its owner, another replica or a client', async () => {
  const { owner, other, client, received, ask } = twoReplicas();
  for (let count = 1; count <= 30; count += 1)
    expect(await ask([owner, other, client][count % 3]!)).toBe(count);
  expect(received).toEqual(Array(30).fill(MAILBOX));
});

test.each(['handover', 'crash'])('after a %s, every sender gets "no responders"', async (cause) => {
  const { network, other, client, shard, ask } = twoReplicas();
  if (cause === 'crash') network.crash('owner');
  else await shard.drain();
  for (const sender of [other, client, client, client])
    await expect(ask(sender)).rejects.toMatchObject(NO_RESPONDERS);
});

test.each([
  'has not heard all peers',
  'hears a peer without an address',
  'knows an owner without an address',
])('a replica that %s leaves the outcome open', async (cause) => {
  const { network, other, client, ask, setPeers } = twoReplicas();
  network.crash('owner');
  if (cause === 'has not heard all peers') setPeers(other, [], false);
  else if (cause === 'hears a peer without an address') setPeers(other, [{}]);
  else other.directory.set(SHARD, {});
  await expect(ask(client)).rejects.toMatchObject({ details: { moved: true } });
});

describe.each([
  ['names a former owner', { address: 'r000000000000' }],
  ['has no holder', undefined],
])('if a stale lease %s', (_name, stale) => {
  test.each([
    ['serving', 'other'],
    ['serving', 'client'],
    ['leaving', 'other'],
  ] as const)('the heartbeat of a %s owner corrects it for the sender "%s"', async (state, sender) => {
    const { network, owner, ask, beat, ...senders } = twoReplicas();
    // The owner leaves the queue group, so that the other replica gets each of the client's messages.
    const match = network.interests.match.bind(network.interests);
    network.interests.match = (subject) =>
      match(subject).filter(({ client, queue }) => !queue || client.name !== 'owner');
    senders.other.directory.set(SHARD, stale);
    await expect(ask(senders[sender])).rejects.toMatchObject(NO_RESPONDERS);
    await beat({ state, address: owner.address });
    expect(await ask(senders[sender])).toBe(1);
  });
});

test('the heartbeat of an owner without an address replaces the address of a former owner', async () => {
  const { network, client, ask, beat } = twoReplicas();
  network.crash('owner');
  await expect(ask(client)).rejects.toMatchObject(NO_RESPONDERS);
  await beat({ state: 'serving' });
  await expect(ask(client)).rejects.toMatchObject({ details: { moved: true } });
});
