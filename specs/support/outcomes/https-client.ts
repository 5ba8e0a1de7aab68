// The history workload's client for the Kubernetes API. It sends each request once.
import type { IncomingMessage } from 'node:http';
import { Agent, type AgentOptions, request } from 'node:https';
import { type ApiClient, LABEL, PATCH_TYPES } from '../../../lab/history/api-client.ts';
import { COUNTER, COUNTERS } from '../../../lab/history/counter-machine.ts';
import type { PatchVerb, Verb } from '../../../lab/history/history.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import { ERRORS, type ErrorCode, type Status, TroupeError } from '../../../schemas/errors.ts';

/** Longer than the gateway waits for a write. */
const TIMEOUT_MS = 45_000;
const SELECTOR = `?labelSelector=${encodeURIComponent(LABEL)}`;
const METHODS: Partial<Record<Verb, string>> = {
  get: 'GET',
  list: 'GET',
  create: 'POST',
  replace: 'PUT',
  delete: 'DELETE',
};

export function httpsClient(name: string, url: string, tls: AgentOptions): ApiClient & Disposable {
  const agent = new Agent({ ...tls, keepAlive: true });
  const open = (
    method: string,
    path: string,
    signal: AbortSignal,
    body?: object,
    type = 'application/json',
  ) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const options = { method, agent, signal, headers: body && { 'Content-Type': type } };
      request(url + path, options, resolve)
        .on('error', reject)
        .end(JSON.stringify(body));
    });
  return {
    name,
    sendsEvents: false,
    async request(verb, id, body) {
      const path = pathOf(id) + (verb === 'list' ? SELECTOR : verb === 'create' ? '' : `/${id.name}`);
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      const response = await open(
        METHODS[verb] ?? 'PATCH',
        path,
        signal,
        body,
        PATCH_TYPES[verb as PatchVerb],
      ).catch(noReply);
      let text = '';
      for await (const chunk of chunksOf(response)) text += chunk;
      if (response.statusCode! >= 300) throw errorOf(response.statusCode!, JSON.parse(text));
      return JSON.parse(text);
    },
    async *watch(id, resourceVersion, signal) {
      const query = `${SELECTOR}&watch=true&allowWatchBookmarks=true&resourceVersion=${resourceVersion}`;
      const response = await open('GET', pathOf(id) + query, signal).catch(noReply);
      if (response.statusCode !== 200) throw errorOf(response.resume().statusCode!, {});
      let rest = '';
      for await (const chunk of chunksOf(response)) {
        const lines = (rest + chunk).split('\n');
        rest = lines.pop()!;
        for (const event of lines.map((line) => JSON.parse(line))) {
          if (event.type === 'ERROR') throw errorOf(event.object.code, event.object);
          yield event;
        }
      }
    },
    [Symbol.dispose]: () => agent.destroy(),
  };
}

function pathOf({ plural, namespace }: ActorId): string {
  const group = plural === COUNTERS ? `/apis/${COUNTER.group}/${COUNTER.version}` : '/api/v1';
  return `${group}/namespaces/${namespace}/${plural}`;
}

async function* chunksOf(response: IncomingMessage): AsyncGenerator<string> {
  try {
    yield* response.setEncoding('utf8');
  } catch (error) {
    noReply(error);
  }
}

/** Only the HTTP status counts, as for any Kubernetes client. */
function errorOf(status: number, { message = '' }: Partial<Status>): TroupeError {
  const code = (Object.keys(ERRORS) as ErrorCode[]).find((one) => ERRORS[one].http === status);
  return new TroupeError(code ?? 'INTERNAL', message);
}

function noReply(cause: unknown): never {
  throw new TroupeError('TIMEOUT', `no reply: ${(cause as Error).message}`, { cause });
}
