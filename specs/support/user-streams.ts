// Users' streams of many sorts in both accounts of a private server, and what a client can read of them.
import { readFileSync } from 'node:fs';
import { connect, credsAuthenticator, RequestError } from '@nats-io/transport-node';
import { readSeeds, serverPaths } from '../../daemon/nats-server/index.ts';
import type { Account } from '../../messaging/jetstream.ts';
import { featuresOf } from '../../messaging/nats/features.ts';
import {
  applicationJwt,
  applicationSigner,
  credsText,
  newUser,
  privateApplicationApi,
} from '../../messaging/nats/trust.ts';
import { retry } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';

export const ACCOUNTS = ['Cluster', 'Application'] as const;
export const PLAINTEXT = 'a message of a user';

const hasNoResponders = (error: unknown) => error instanceof RequestError && error.isNoResponders();

export async function connectUser(directory: string, url: string, account: Account) {
  const { publicKey, seed } = newUser();
  const claims = { name: 'spec', publicKey, permissions: undefined };
  const creds =
    account === 'Cluster'
      ? readFileSync(serverPaths(directory).creds('admin'))
      : Buffer.from(credsText(await applicationJwt(applicationSigner(readSeeds(directory)!), claims), seed));
  const nats = await connect({ servers: url, authenticator: credsAuthenticator(creds) });
  const send = (subject: string, body = '') => nats.request(subject, body, { timeout: 10_000, noMux: true });
  const request = async (subject: string, body = ''): Promise<any> => {
    const reply: any = (await send(subject, body)).json();
    if (reply.error && reply.error.err_code !== 10037)
      throw new Error(`${subject}: ${reply.error.description}`);
    return reply;
  };
  const prefix = account === 'Cluster' ? '$JS.API' : privateApplicationApi(readSeeds(directory)!);
  const api = (verb: string, body?: object) => request(`${prefix}.${verb}`, body && JSON.stringify(body));
  /** In a cluster, the reply that a consumer exists can overtake its server's subscription to pulls. */
  const pull = (stream: string, consumer: string) =>
    retry({ clock: systemClock(), delayMs: 50, withinMs: 10_000, retryIf: hasNoResponders }, undefined, () =>
      send(`$JS.API.CONSUMER.MSG.NEXT.${stream}.${consumer}`),
    );
  const consume = async (stream: string, consumer: string, count: number) => {
    for (let n = 0; n < count; n += 1) await send((await pull(stream, consumer)).reply!);
  };
  /** Creates a consumer that has acknowledged two messages, and has been sent a third. */
  const addConsumer = async (stream: string, name: string, more = {}) => {
    const config = { durable_name: name, ack_policy: 'explicit', ack_wait: 3_600e9, ...more };
    await api(`CONSUMER.DURABLE.CREATE.${stream}.${name}`, { stream_name: stream, config });
    await consume(stream, name, 2);
    await pull(stream, name);
  };
  const fill = async (name: string) => {
    for (let n = 1; n <= 6; n += 1) await request(`${name}.${n % 3}`, `${PLAINTEXT} of ${account}: ${n}`);
  };
  return { nats, request, api, consume, addConsumer, fill, [Symbol.asyncDispose]: () => nats.close() };
}

export async function createUserStreams(directory: string, url: string): Promise<void> {
  for (const account of ACCOUNTS) {
    await using user = await connectUser(directory, url, account);
    const create = (name: string, more = {}) =>
      user.api(`STREAM.CREATE.${name}`, { name, subjects: [`${name}.>`], ...more });
    const filled = async (name: string, more = {}) => {
      const { config } = await create(name, more);
      await user.fill(name);
      return config;
    };
    const { atomicBatch, metadata } = featuresOf(user.nats.info!.version);
    await filled('log', {
      ...(atomicBatch && { allow_atomic: true }),
      ...(metadata && { compression: 's2' }),
    });
    await user.api('STREAM.MSG.DELETE.log', { seq: 5 });
    await user.addConsumer('log', 'reader');
    if (account === 'Cluster') continue;
    await create('mirror', { subjects: undefined, mirror: { name: 'log' } });
    await create('empty');
    await filled('keys', { max_msgs_per_subject: 1 });
    await filled('purged');
    await user.api('STREAM.PURGE.purged');
    await user.api('STREAM.UPDATE.sealed', { ...(await filled('sealed')), sealed: true });
    await filled('queue', { retention: 'workqueue' });
    await user.addConsumer('queue', 'worker');
    await create('interest', { retention: 'interest' });
    const config = { durable_name: 'slow', ack_policy: 'explicit' };
    await user.api('CONSUMER.DURABLE.CREATE.interest.slow', { stream_name: 'interest', config });
    await user.fill('interest');
    await user.addConsumer('interest', 'fast');
    // At its start, nats-server 2.9.10 can overlook the interest of a consumer that has acknowledged nothing.
    await user.consume('interest', 'slow', 1);
    // Several blocks: the size of a block follows `max_bytes`.
    await create('blocks', { max_bytes: 120_000 });
    for (let n = 0; n < 8; n += 1) await user.request('blocks.a', PLAINTEXT.padEnd(12_000));
    while ((await user.api('STREAM.INFO.mirror')).state.last_seq < 6)
      await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** The settings, messages and consumer positions of each user's stream. */
export async function readUserStreams(directory: string, url: string): Promise<Record<string, any>> {
  const found: Record<string, unknown> = {};
  for (const account of ACCOUNTS) {
    await using user = await connectUser(directory, url, account);
    for (const name of (await user.api('STREAM.NAMES')).streams ?? []) {
      if (name.includes('troupe_')) continue;
      const { config, state } = await user.api(`STREAM.INFO.${name}`);
      const [messages, consumers]: [string[], Record<string, unknown>] = [[], {}];
      for (let seq = 1; seq <= state.last_seq; seq += 1) {
        const { message } = await user.api(`STREAM.MSG.GET.${name}`, { seq });
        if (message) messages.push(`${seq} ${message.time} ${message.subject} ${atob(message.data).trim()}`);
      }
      for (const consumer of (await user.api(`CONSUMER.NAMES.${name}`)).consumers ?? []) {
        const { num_pending, num_ack_pending } = await user.api(`CONSUMER.INFO.${name}.${consumer}`);
        consumers[consumer] = { num_pending, num_ack_pending };
      }
      const settings = { ...config, num_replicas: undefined, metadata: undefined };
      found[`${account} ${name}`] = { settings, last: state.last_seq, messages, consumers };
    }
  }
  return found;
}
