// Hosts on the memory network with a client, and raw access to the NATS API.
import type { KernelLimits } from '../../actors/resources/limits.ts';
import { decode, HEADER } from '../../messaging/envelope.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { KernelWorld } from './kernel-world.ts';

export function configMap(name: string, data: Record<string, string> = {}): KubeObject {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data };
}

export function secret(name: string, value: Buffer): KubeObject {
  return { ...configMap(name, { value: value.toString('base64') }), kind: 'Secret' };
}

export async function apiWorld(limits: Partial<KernelLimits> = {}, maxPayloadBytes?: number) {
  const world = new KernelWorld(maxPayloadBytes);
  const host = await world.host('h1', { limits });
  const client = world.client();
  const until = <T>(promise: Promise<T>) => world.clock.until(promise);
  /** `path` is `configmaps` or `configmaps/name`, in the namespace default. */
  const ask = async (verb: string, path: string, options?: object, body?: unknown): Promise<any> => {
    const [plural = '', name = ''] = path.split('/');
    return (await until(client.raw.ask(verb, { plural, namespace: 'default', name }, { options, body })))
      .value;
  };
  /** Opens a watch that does not resume. Its events and its final outcome are appended to the returned array. */
  const watch = async (plural: string, options: object): Promise<string[]> => {
    const events: string[] = [];
    const subject = subjectsOf('spec').api('watch', { plural, namespace: 'default', name: '' });
    const headers = { [HEADER.options]: JSON.stringify(options) };
    const bus = world.network.bus(`watcher-${world.random.token(8)}`);
    const read = async () => {
      for await (const { data } of bus.stream(subject, new Uint8Array(), { idleMs: 0, headers })) {
        const { type, object } = decode(data) as any;
        if (type !== 'BOOKMARK') events.push(`${type} ${object.metadata.name}`);
      }
      events.push('end');
    };
    read().catch((error) => events.push(error.code));
    await world.clock.advance(100);
    return events;
  };
  return { world, host, client, until, ask, watch };
}
