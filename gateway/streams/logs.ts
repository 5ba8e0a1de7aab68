// `…/pods/web/log`: streams a container's log as plain text, with backpressure.
import { once } from 'node:events';
import type { LogOptions } from '../../messaging/client/index.ts';
import type { ServerResponse } from '../server.ts';
import { flagParam, integerParam, type PodStreamRequest, podKeyOf } from './stream-request.ts';

/**
 * Resolves when the log ends or the client disconnects. Throws only before the response has started. A later error
 * aborts the response.
 */
export async function serveLogs(request: PodStreamRequest, response: ServerResponse): Promise<void> {
  const options = optionsOf(request.query);
  const { client, signal } = request;
  const onOpen = () => {
    response.writeHead(200, { 'Content-Type': 'text/plain', 'Cache-Control': 'no-store' });
    response.flushHeaders();
  };
  try {
    for await (const bytes of client.logs(podKeyOf(request), { ...options, signal, onOpen })) {
      if (!response.write(bytes)) await once(response, 'drain', { signal }).catch(() => {});
    }
    // A truncated log must not look complete.
    if (signal.aborted) response.destroy();
    else response.end();
  } catch (error) {
    if (!response.headersSent) throw error;
    response.destroy();
  }
}

function optionsOf(query: URLSearchParams): LogOptions {
  return {
    // Without a container name, the cluster picks the default or returns an error that lists the choices.
    container: query.get('container') ?? '',
    follow: flagParam(query, 'follow'),
    previous: flagParam(query, 'previous'),
    timestamps: flagParam(query, 'timestamps'),
    tailLines: integerParam(query, 'tailLines'),
    sinceSeconds: integerParam(query, 'sinceSeconds'),
    sinceTime: query.get('sinceTime') ?? undefined,
    limitBytes: integerParam(query, 'limitBytes'),
  };
}
