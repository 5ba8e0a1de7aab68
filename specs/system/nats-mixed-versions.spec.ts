// The connected server is newer than the one that has the stream, as behind a leaf node or during an upgrade.
import { connectNats, silentTrace, systemClock, systemRandom } from '../../index.ts';
import { Link } from '../../messaging/nats/link.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

afterEach(() => jest.restoreAllMocks());

test.each([undefined, 1])(
  'a watch with several filters from revision %s yields only their keys',
  async (fromRevision) => {
    await using server = await userNats(JETSTREAM);
    jest.spyOn(Link.prototype, 'serverVersion', 'get').mockReturnValue('2.10.18');
    const ports = { name: 'spec', clock: systemClock(), random: systemRandom(), trace: silentTrace };
    const world = await connectNats({ servers: server.url, ...ports });
    await using _world = { [Symbol.asyncDispose]: world.close };
    const bucket = await world.store.bucket('b');
    for (const key of 'abcd') await bucket.put(key, Buffer.from(key));
    const keys: string[] = [];
    for await (const event of bucket.watch({ filters: ['a', 'c'], fromRevision })) {
      if (event.type === 'current') break;
      keys.push(event.entry.key);
    }
    expect(keys).toEqual(['a', 'c']);
  },
);
