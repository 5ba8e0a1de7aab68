// A plain NATS client in one of the accounts of a private store, as an application has.
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect, jwtAuthenticator } from '@nats-io/transport-node';
import { readSeeds } from '../../daemon/nats-server/index.ts';
import type { Account } from '../../messaging/jetstream.ts';
import {
  applicationJwt,
  applicationSigner,
  newUser,
  privateApplicationApi,
  userJwt,
} from '../../messaging/nats/trust.ts';

export type AccountClient = Awaited<ReturnType<typeof accountClient>>;

export async function accountClient(directory: string, servers: string[], account: Account = 'Application') {
  const seeds = readSeeds(directory)!;
  const { publicKey, seed } = newUser();
  const claims = { name: 'spec', publicKey, permissions: undefined };
  const jwt = await (account === 'Cluster'
    ? userJwt(seeds, claims)
    : applicationJwt(applicationSigner(seeds), claims));
  const connection = await connect({ servers, authenticator: jwtAuthenticator(jwt, Buffer.from(seed)) });
  const js = jetstream(connection, { timeout: 20_000 });
  const apiPrefix = account === 'Cluster' ? '$JS.API' : privateApplicationApi(seeds);
  const { streams, consumers } = await jetstreamManager(connection, {
    apiPrefix,
    checkAPI: false,
    timeout: 20_000,
  });
  const publish = async (name: string, texts: string) => {
    // Other servers learn of a new stream's subjects a moment later.
    for (const text of texts) await js.publish(`${name}.x`, text, { retries: 5 });
  };
  return {
    js,
    buckets: new Kvm(jetstream(connection, { apiPrefix, timeout: 20_000 })),
    streams,
    consumers,
    /** Publishes each letter as a message. */
    publish,
    async create(name: string, texts: string, config = {}, durables: Record<string, object> = {}) {
      await streams.add({ name, subjects: [`${name}.>`], ...config });
      for (const [durable_name, more] of Object.entries(durables))
        await consumers.add(name, { durable_name, ack_policy: 'explicit', ...more });
      await publish(name, texts);
    },
    /** Acknowledges a consumer's next message, and returns its text. */
    async take(name: string, consumer: string) {
      const message = await (await js.consumers.get(name, consumer)).next({ expires: 10_000 });
      await message?.ackAck();
      return message?.string();
    },
    /** The text at each sequence, or `-`. */
    async read(name: string) {
      const { last_seq } = (await streams.info(name)).state;
      let texts = '';
      for (let seq = 1; seq <= last_seq; seq += 1)
        texts += (await streams.getMessage(name, { seq }))?.string() ?? '-';
      return texts;
    },
    [Symbol.asyncDispose]: () => connection.close(),
  };
}
