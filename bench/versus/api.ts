// A minimal client of the Kubernetes API: JSON over HTTP/2, with no throttling.
import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { parse } from 'yaml';
import { Http2Client, type Http2Response } from './http2-client.ts';

/** A server on loopback and a client certificate, as PEM. */
export interface Endpoint {
  readonly port: number;
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export function endpointIn(kubeconfig: string): Endpoint {
  const { clusters, users } = parse(readFileSync(kubeconfig, 'utf8'));
  const [{ cluster }, { user }] = [clusters[0], users[0]];
  return {
    port: Number(new URL(cluster.server).port),
    ca: atob(cluster['certificate-authority-data']),
    cert: atob(user['client-certificate-data']),
    key: atob(user['client-key-data']),
  };
}

/** The fields that the benchmark reads. */
export interface Item {
  readonly metadata: {
    readonly name: string;
    readonly namespace: string;
    readonly uid: string;
    readonly generation?: number;
    readonly resourceVersion: string;
    readonly deletionTimestamp?: string;
  };
  readonly status?: Readonly<Record<string, unknown>>;
}

export type Headers = Readonly<Record<string, string>>;

export class Api {
  readonly #client: Http2Client;

  constructor({ port, ...tls }: Pick<Endpoint, 'port' | 'ca'> & Partial<Endpoint>) {
    this.#client = new Http2Client(`https://127.0.0.1:${port}`, createSecureContext(tls));
  }

  /** The response body. Throws unless the status is 2xx. */
  async send(method: string, path: string, body?: object, headers?: Headers): Promise<Buffer> {
    return bodyOf(await this.open(method, path, body, headers));
  }

  async open(method: string, path: string, body?: object, headers?: Headers): Promise<Http2Response> {
    const type = method === 'PATCH' ? 'merge-patch+json' : 'json';
    const response = await this.exchange(method, path, type, body, headers);
    if (response.statusCode < 300) return response;
    const { statusCode } = response;
    throw Object.assign(new Error(`${method} ${path}: ${statusCode} ${await bodyOf(response)}`), {
      statusCode,
    });
  }

  /** The response with any status. `type` is the subtype of the body's media type, and `more` has other headers. */
  exchange(
    method: string,
    path: string,
    type: string,
    body?: object,
    more: object = {},
  ): Promise<Http2Response> {
    const text = body ? JSON.stringify(body) : '';
    const headers = { 'content-type': `application/${type}`, 'content-length': Buffer.byteLength(text) };
    return this.#client.request(method, path, { ...headers, ...more }, text);
  }

  /** The resource version of a collection. */
  async version(path: string): Promise<string> {
    return (JSON.parse(String(await this.send('GET', `${path}?limit=1`))) as Item).metadata.resourceVersion;
  }

  watch(path: string, onEvent: (type: string, item: Item) => void, query = ''): Promise<Disposable> {
    const onLine = (line: string): void => {
      const { type, object } = JSON.parse(line) as { type: string; object: Item };
      onEvent(type, object);
    };
    return this.watchLines(path, onLine, query);
  }

  /** Follows changes from now on. It resumes when the server ends the watch, as Kubernetes does with a slow one. */
  async watchLines(path: string, onLine: (line: string) => void, query = ''): Promise<Disposable> {
    const first = await this.version(path);
    let last = '';
    let response: Http2Response;
    const follow = async (): Promise<void> => {
      const version = last ? (JSON.parse(last).object as Item).metadata.resourceVersion : first;
      response = await this.open('GET', `${path}?watch=true&resourceVersion=${version}${query}`);
      let rest = '';
      response.setEncoding('utf8').on('end', () => response.destroyed || response.rstCode || follow());
      response.on('data', (text: string) => {
        const lines = (rest + text).split('\n');
        rest = lines.pop()!;
        for (last of lines) {
          if (last.startsWith('{"type":"ERROR"')) throw new Error(`the watch of ${path} failed: ${last}`);
          onLine(last);
        }
      });
    };
    await follow();
    return { [Symbol.dispose]: () => void response.destroy() };
  }

  close(): void {
    this.#client.close();
  }
}

export function bodyOf(response: Http2Response): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject);
    response.on('end', () => {
      if (response.rstCode) reject(new Error(`the response was reset with code ${response.rstCode}`));
      else resolve(Buffer.concat(chunks));
    });
  });
}
