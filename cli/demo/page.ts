// Fetches a web page over plain HTTP, without a proxy.
import { get } from 'node:http';
import type { Clock } from '../../messaging/ports.ts';
import { retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { check, type DemoOptions } from './context.ts';

const REQUEST_TIMEOUT_MS = 3_000;
/** A container is running shortly before its server listens. */
const STARTUP_TIMEOUT_MS = 10_000;
const RETRY_MS = 30;
const MAX_BODY_BYTES = 1024 * 1024;

export interface WebPage {
  readonly status: number;
  readonly server: string;
  readonly body: string;
}

/** Prints the page's title. Fails the demo unless the status is 200. */
export async function showPage(url: string, { clock, signal, print }: DemoOptions): Promise<void> {
  const page = await fetchPage(url, clock, signal);
  check(page.status === 200, `${url} answers ${page.status}`);
  print(`${url} answers 200, "${pageTitle(page)}" from ${page.server}`);
}

/** Errors: `UNAVAILABLE` if the server does not respond within ten seconds. */
export async function fetchPage(url: string, clock: Clock, signal: AbortSignal): Promise<WebPage> {
  try {
    return await retry({ clock, delayMs: RETRY_MS, withinMs: STARTUP_TIMEOUT_MS }, signal, () =>
      fetchOnce(url),
    );
  } catch (cause) {
    throw new TroupeError('UNAVAILABLE', `${url} is not responding: ${(cause as Error).message}`, { cause });
  }
}

function fetchOnce(url: string): Promise<WebPage> {
  return new Promise((resolve, reject) => {
    const request = get(url, { timeout: REQUEST_TIMEOUT_MS, agent: false }, (response) => {
      let body = '';
      response.setEncoding('utf8');
      response.on('data', (chunk: string) => {
        body += chunk;
        if (body.length > MAX_BODY_BYTES) request.destroy(new Error('the page is too large'));
      });
      response.once('error', reject);
      response.once('end', () => {
        resolve({
          status: response.statusCode ?? 0,
          server: String(response.headers.server ?? 'a server'),
          body,
        });
      });
    });
    request.once('timeout', () => request.destroy(new Error('no answer')));
    request.once('error', reject);
  });
}

/** Returns the page's title, or the start of its body. */
export function pageTitle({ body }: WebPage): string {
  const title = /<title>([^<]*)<\/title>/i.exec(body)?.[1];
  return (title ?? body).trim().replace(/\s+/g, ' ').slice(0, 80);
}
