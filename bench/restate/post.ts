// The HTTP client of both sides: JSON over HTTP/1.1 on loopback.
import { type Agent, request } from 'node:http';
import { text } from 'node:stream/consumers';

export function post(agent: Agent, port: number, path: string, body?: object, key?: string): Promise<string> {
  const headers = {
    ...(body && { 'content-type': 'application/json' }),
    ...(key && { 'idempotency-key': key }),
  };
  return new Promise((resolve, reject) => {
    request({ agent, host: '127.0.0.1', port, path, method: 'POST', headers }, (response) => {
      const isOk = response.statusCode! < 300;
      text(response).then(
        (reply) => (isOk ? resolve(reply) : reject(new Error(`${path}: ${reply}`))),
        reject,
      );
    })
      .on('error', reject)
      .end(body && JSON.stringify(body));
  });
}
