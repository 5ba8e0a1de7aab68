// What a NATS subscriber sees of the messages between actors, with and without `localDelivery`.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@nats-io/transport-node';
import { defineHandlers, serve } from 'troupe/actors';
import { Part, range } from '../support/fan-out.ts';
import { startRealCluster } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const Caller = defineHandlers({
  kind: 'Caller',
  state: {},
  handlers: { add: ({ call }: any, at: number) => call(Part, 'a').add({ at }) },
});

test.each([
  [undefined, 10],
  [true, 0],
])(
  'with localDelivery %s, NATS carries %i of 10 calls',
  async (localDelivery, count) => {
    await using server = await userNats(JETSTREAM);
    await using app = await serve({ nats: server.url, kinds: [Caller, Part], localDelivery });
    const observer = await connect({ servers: server.url });
    try {
      const seen = new Set<number>();
      observer.subscribe('troupe.dev.mail.*.parts_actors_troupe_dev.>', {
        callback(_, message) {
          const { type, at } = message.json<any>();
          if (type === 'add') seen.add(at);
        },
      });
      await observer.flush();
      for (const at of range(10)) expect(await Caller.of(app, 'a').add(at)).toBe(at + 1);
      await observer.flush();
      expect(seen.size).toBe(count);
    } finally {
      await observer.close();
    }
  },
  30_000,
);

test('with a limited credential it warns, and a host relays each message', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  try {
    const command = 'credential create calls --kind callers.actors.troupe.dev --kind parts.actors.troupe.dev';
    const { stdout } = await cluster.troupe(
      ...command.split(' '),
      '--nats',
      join(cluster.directory, 'calls'),
    );
    const { server: servers, creds } = JSON.parse(readFileSync(stdout.trim(), 'utf8'));
    const warnings: unknown[] = [];
    const logger = {
      debug() {},
      info() {},
      error() {},
      warn: (...line: unknown[]) => warnings.push(...line),
    };
    const options = { nats: { servers, creds }, cluster: 'spec', kinds: [Caller, Part], logger };
    await using app = await serve({ ...options, localDelivery: true });
    expect(warnings).toContainEqual(expect.stringContaining('localDelivery has no effect'));
    const { bus } = cluster.nats;
    const senders: unknown[] = [];
    bus.subscribe('troupe.spec.mail.*.parts_actors_troupe_dev.>', ({ headers }) =>
      senders.push(headers['Troupe-From']),
    );
    await bus.flush();
    expect(await Caller.of(app, 'a').add(0)).toBe(1);
    await bus.flush();
    expect(senders).toContain('callers_actors_troupe_dev.default.a');
  } finally {
    await cluster.remove();
  }
}, 120_000);
