// Creates the streams, consumers and buckets that a test declares.
import { refuse } from '../../schemas/options.ts';
import { parseDuration } from '../../schemas/time.ts';
import type { Settings } from './options.ts';
import type { TestServer } from './real/server.ts';

type Config = Readonly<Record<string, unknown>>;

export const NANOS_PER_MS = 1e6;
const DURATIONS =
  /^(max_age|duplicate_window|ack_wait|backoff|idle_heartbeat|inactive_threshold|max_expires|\w+_ttl)$/;
const BUCKET = { discard: 'new', allow_rollup_hdrs: true, deny_delete: true, allow_direct: true };

/** Errors: `BAD_REQUEST` with the server's reason. */
export async function createResources(
  server: TestServer,
  { streams = [], buckets = [] }: Pick<Settings, 'streams' | 'buckets'>,
  fill: (value: unknown) => Buffer,
): Promise<void> {
  const create = async (path: string, api: string, given: Config, stream?: unknown): Promise<void> => {
    const config = Object.fromEntries(
      Object.entries(given).map(([name, value]) => [
        name,
        DURATIONS.test(name) ? nanos(value, `${path}.${name}`) : value,
      ]),
    );
    const reply = await server.request<{ config: Config }>(
      `$JS.API.${api}`,
      stream ? { stream_name: stream, config } : config,
    );
    if (reply.error) refuse(path, `nats-server refused it: ${reply.error.description}`);
    // Older servers accept fields that they do not know.
    const unknown = Object.keys(config).find(
      (name) => config[name] && `${config[name]}` && !(name in reply.config!),
    );
    if (unknown) refuse(`${path}.${unknown}`, 'this nats-server does not know the field');
  };
  for (const [index, { consumers = [], ...stream }] of streams.entries()) {
    await create(`streams[${index}]`, `STREAM.CREATE.${stream.name}`, stream);
    for (const [at, consumer] of (consumers as Config[]).entries()) {
      const config = { ack_policy: 'explicit', durable_name: consumer.name, ...consumer };
      const api = `CONSUMER.DURABLE.CREATE.${stream.name}.${config.durable_name}`;
      await create(`streams[${index}].consumers[${at}]`, api, config, stream.name);
    }
  }
  for (const [index, { name, history = 1, ttl, values = {} }] of buckets.entries()) {
    const limits = { max_msgs_per_subject: history, max_age: nanos(ttl, `buckets[${index}].ttl`) };
    await create(`buckets[${index}]`, `STREAM.CREATE.KV_${name}`, {
      name: `KV_${name}`,
      subjects: [`$KV.${name}.>`],
      ...BUCKET,
      ...limits,
    });
    for (const [key, value] of Object.entries(values))
      await server.request(`$KV.${name}.${key}`, fill(value));
  }
}

function nanos(value: unknown, path: string): unknown {
  if (Array.isArray(value)) return value.map((one) => nanos(one, path));
  if (typeof value !== 'string') return value;
  return Math.round((parseDuration(value) ?? refuse(path, 'must be a duration, such as 30s')) * NANOS_PER_MS);
}
