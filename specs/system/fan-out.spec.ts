// The fan-out of the guide, on a real nats-server.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@nats-io/transport-node';
import { Inbox, Post } from '../../examples/kinds/fan-out.ts';
import { serve } from '../../library/actors/index.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const FOLLOWERS = 10_000;

test('[long] a post notifies 10,000 actors once each, at a fixed cost for each', async () => {
  await using nats = await userNats(JETSTREAM);
  await using app = await serve({ nats: nats.url, kinds: [Post, Inbox] });
  await using observer = await connect({ servers: nats.url });
  const notified = new Set<string>();
  let [requests, senderBytes] = [0, 0];
  observer.subscribe('troupe.dev.mail.*.inboxes_actors_troupe_dev.>', {
    callback: () => void requests++,
  });
  observer.subscribe('$KV.troupe_dev.>', {
    callback(_error, { subject, data }) {
      if (subject.includes('dev.posts_')) senderBytes += data.length;
      if (subject.startsWith('$KV.troupe_dev.inboxes_')) notified.add(subject);
    },
  });
  await observer.flush();
  await app.actor(Post, 'hello').send({ type: 'publish' });
  for (let seconds = 0; seconds < 240 && notified.size < FOLLOWERS; seconds += 1) await sleep(1_000);
  // A deleted sender is removed when its outbox is empty.
  await app.actor(Post, 'hello').delete();
  while ((await app.resource(Post).list()).items.length > 0) await sleep(200);
  const { items } = await app.resource(Inbox).list();
  expect(items.filter(({ status }) => status.context.unread === 1)).toHaveLength(FOLLOWERS);
  expect(requests / FOLLOWERS).toBeLessThanOrEqual(3);
  expect(senderBytes / FOLLOWERS).toBeLessThanOrEqual(10_000);
}, 300_000);
