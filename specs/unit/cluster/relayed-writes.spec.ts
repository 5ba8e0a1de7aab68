// A service's requests to the store, when the host that NATS has chosen for them does not answer.
import { ClusterLink } from '../../../actors/user-kinds/hosting/cluster-link.ts';
import { encodeParts } from '../../../actors/user-kinds/hosting/protocol.ts';
import { RelayedBucket } from '../../../actors/user-kinds/hosting/relayed-bucket.ts';
import { respondError } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { RuntimeWorld } from '../../support/runtime-world.ts';

type Answer = 'lost' | 'stored' | 'stored late' | 'STALE_REVISION' | 'UNSURE';
const VALUE = new Uint8Array(1);

/** The hosts treat each request as the next of `answers` says. Resolves to the outcome and the number of requests. */
async function attempt(answers: Answer[], send: (bucket: RelayedBucket) => Promise<unknown>) {
  const world = new RuntimeWorld();
  const link = new ClusterLink(world.of('service'), world.cluster, 'credential');
  let requests = 0;
  world.network.bus('host').subscribe(link.subjects.hosting('credential', 'store'), (message) => {
    const answer = answers[requests++]!;
    const succeed = () => message.respond(encodeParts([{ head: 8 }]));
    if (answer === 'stored') succeed();
    else if (answer === 'stored late') world.clock.after(2_000, succeed);
    else if (answer !== 'lost') respondError(message, new TroupeError(answer, 'refused'));
  });
  const outcome = send(new RelayedBucket(link, 'objects')).catch(({ code }) => code);
  return [await world.clock.until(outcome), requests];
}

test.each<[Answer[], unknown]>([
  [['stored'], 8],
  [['STALE_REVISION'], 'STALE_REVISION'],
  [['lost', 'stored'], 8],
  [['stored late', 'STALE_REVISION'], 'UNSURE'],
  [['stored late', 'UNSURE'], 8],
  [['stored late', 'lost'], 8],
  [['lost', 'STALE_REVISION'], 'UNSURE'],
  [['lost', 'UNSURE'], 'UNSURE'],
  [['lost', 'lost'], 'UNSURE'],
])('a compare-and-set whose copies are %j ends with %s', async (answers, outcome) => {
  expect(await attempt(answers, (bucket) => bucket.update('k', VALUE, 7))).toEqual([outcome, answers.length]);
});

test('a write without an expected revision is sent once', async () => {
  expect(await attempt(['lost'], (bucket) => bucket.put('k', VALUE))).toEqual(['UNSURE', 1]);
  expect(await attempt(['lost'], (bucket) => bucket.update('k', VALUE, 0))).toEqual(['UNSURE', 1]);
});

test('a read takes the reply to its first request or to the copy', async () => {
  expect(await attempt(['stored late', 'lost'], (bucket) => bucket.lastRevision())).toEqual([8, 2]);
  expect(await attempt(['lost', 'stored'], (bucket) => bucket.lastRevision())).toEqual([8, 2]);
});
