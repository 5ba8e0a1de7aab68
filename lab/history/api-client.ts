// The workload's access to a cluster, and its implementation on the library.
import type { Client, WatchEvent } from '../../client/index.ts';
import type { ActorId } from '../../messaging/identity.ts';
import type { Random } from '../../messaging/ports.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { PatchVerb, Verb } from './history.ts';

/** Selects the objects of the workload. */
export const LABEL = 'lab.troupe.dev/history';

/** The objects whose tombstones the workload compacts. A caller's own request ID would keep one for a day. */
export const RETIRED = 'retired';

export const PATCH_TYPES: Readonly<Record<PatchVerb, string>> = {
  'merge-patch': 'application/merge-patch+json',
  'json-patch': 'application/json-patch+json',
  'strategic-patch': 'application/strategic-merge-patch+json',
};

/** Both methods throw a `TroupeError` for every error status, and `TIMEOUT` if there was no reply. */
export interface ApiClient {
  readonly name: string;
  /** False for an HTTPS client, because that API has no route for sending events to user-defined kinds. */
  readonly sendsEvents: boolean;
  /** Resolves to the body of the reply. A list selects by {@link LABEL}. */
  request(verb: Verb, id: ActorId, body?: object): Promise<unknown>;
  /** The changes to objects with {@link LABEL} after a revision. It may end at any time. */
  watch(id: ActorId, resourceVersion: string, signal: AbortSignal): AsyncIterable<WatchEvent>;
}

/** With `ids`, half of the writes carry a request ID of the caller's own. */
export function libraryClient(name: string, client: Client, ids?: Random): ApiClient {
  const { raw } = client;
  return {
    name,
    sendsEvents: true,
    async request(verb, id, body) {
      const path = `${id.namespace}/${id.name}`;
      const options = ids?.below(2) && id.name !== RETIRED ? { requestId: ids.uuid() } : {};
      switch (verb) {
        case 'get':
          return (await raw.ask(verb, id)).value;
        case 'list':
          return (await raw.list(id, { labelSelector: LABEL })).list;
        case 'replace':
          return client.replace(body as KubeObject, options);
        case 'delete':
          return client.delete(id.plural, path, options);
        case 'merge-patch':
          return client.patch(id.plural, path, body!, options);
        case 'json-patch':
        case 'strategic-patch':
          return (await raw.patch(id, { patch: body, type: PATCH_TYPES[verb], options })).value;
        default:
          return (await raw.ask(verb, id, { body, options, isMinimal: verb === 'send' })).value;
      }
    },
    watch: (id, resourceVersion, signal) =>
      raw.changes(id, { labelSelector: LABEL, resourceVersion, signal }),
  };
}
