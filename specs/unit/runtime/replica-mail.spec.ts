import { ReplicaMail } from '../../../actors/runtime/index.ts';
import { decodeReply, encode } from '../../../messaging/envelope.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';

const SHARD = { group: 'carts', shard: 3 };
const MAILBOX = 'troupe.dev.mail.k3.carts.default.a';
const NO_RESPONDERS = { code: 'UNAVAILABLE', details: { noResponders: true } };

function twoReplicas() {
  const ports = { clock: new ManualClock(), random: seededRandom(1) };
  const network = memoryNetwork(ports);
  const setPeers = (mail: ReplicaMail, peers: object[], hasHeardAll = true) =>
    mail.observePeers(
      { runningPeers: () => peers, hasHeardAll, hasRecentHeartbeat: true } as any,
      { isCurrent: true, byShard: new Map() } as any,
    );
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
  return { ...ports, network, owner, other, client: network.bus('client'), shard, received, ask, setPeers };
}

test.each([
  [false, false],
  [false, true],
  [true, false],
  [true, true],
])(
  'a message arrives once, if the owner (%s) or the other replica (%s) has heard a peer without an address',
  async (...hasHeard) => {
    const { owner, other, client, received, ask, setPeers } = twoReplicas();
    for (const [index, mail] of [owner, other].entries()) setPeers(mail, hasHeard[index] ? [{}] : []);
    for (let count = 1; count <= 30; count += 1)
      expect(await ask([owner, other, client][count % 3]!)).toBe(count);
    expect(received).toEqual(Array(30).fill(MAILBOX));
  },
);

test.each(['handover', 'crash'])('after a %s, every sender gets "no responders"', async (cause) => {
  const { network, other, client, shard, ask } = twoReplicas();
  if (cause === 'crash') network.crash('owner');
  else await shard.drain();
  for (const sender of [other, client, client, client])
    await expect(ask(sender)).rejects.toMatchObject(NO_RESPONDERS);
});

test.each(['has not heard all peers', 'knows an owner without an address'])(
  'a replica that %s leaves the outcome open',
  async (cause) => {
    const { network, other, client, ask, setPeers } = twoReplicas();
    network.crash('owner');
    if (cause === 'has not heard all peers') setPeers(other, [], false);
    else other.directory.set(SHARD, {});
    await expect(ask(client)).rejects.toMatchObject({ details: { moved: true } });
  },
);

test('a heartbeat corrects a stale lease', async () => {
  const { clock, owner, other, client, ask } = twoReplicas();
  other.directory.set(SHARD, { address: 'r000000000000' });
  await expect(ask(other)).rejects.toMatchObject(NO_RESPONDERS);
  const beat = { host: 'owner', number: 1, reads: {}, state: 'serving', holds: [3], address: owner.address };
  client.publish('troupe.dev.beat.kind.carts.owner', encode(beat));
  await clock.advance(1);
  expect(await ask(other)).toBe(1);
});
