import { readFileSync } from 'node:fs';
import type { Http2Response } from '../../bench/versus/http2-client.ts';
import { type ClusterGateway, startSpecGateway } from '../support/gateway.ts';
import { until } from '../support/real-cluster.ts';

const PODS = '/api/v1/namespaces/default/pods';

let gateway: ClusterGateway;
beforeAll(async () => {
  gateway = await startSpecGateway();
});
afterAll(() => gateway.close());

test('an idle watch connection has TCP keepalive enabled', async () => {
  const response = await gateway.open('GET', `${PODS}?watch=true`);
  response.on('error', () => {});
  const { localPort = 0 } = (response as Http2Response).session!.socket;
  const address = `:${localPort.toString(16).toUpperCase().padStart(4, '0')}`;
  // The sixth column is the connection's timer; 02 is the keepalive timer.
  const timer = () => {
    const connections = readFileSync('/proc/net/tcp', 'utf8').split('\n');
    const ours = connections
      .map((line) => line.trim().split(/\s+/))
      .find((words) => words[2]?.endsWith(address));
    return ours?.[5]?.startsWith('02:') || undefined;
  };
  expect(await until('the keepalive timer runs', timer)).toBe(true);
  response.destroy();
});
