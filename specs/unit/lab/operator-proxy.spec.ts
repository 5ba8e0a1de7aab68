// The proxy of `troupe sim operator`, between a client and an API server that the spec controls.
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse } from 'yaml';
import { issueApiCertificates } from '../../../daemon/gateway/certificates.ts';
import { kubeconfigText } from '../../../daemon/gateway/kubeconfig.ts';
import { FaultInjector } from '../../../lab/operator/injector.ts';
import { FaultProxy } from '../../../lab/operator/proxy.ts';

function createConfigMap(kubeconfig: string) {
  const { clusters, users } = parse(readFileSync(kubeconfig, 'utf8'));
  const fields = { ...clusters[0].cluster, ...users[0].user };
  const pem = (name: string) => Buffer.from(fields[`${name}-data`], 'base64');
  const tls = { ca: pem('certificate-authority'), cert: pem('client-certificate'), key: pem('client-key') };
  const url = `${fields.server}/api/v1/namespaces/default/configmaps`;
  return request(url, { method: 'POST', agent: false, ...tls }).end('{}');
}

test('it counts a write whose operator has gone before the response, and serves the next one', async () => {
  const certificates = await issueApiCertificates('00'.repeat(32), 'dev', [], Date.now());
  const { certificate: cert, key } = certificates.server;
  await using api = createServer({ cert, key });
  await once(api.listen(0, '127.0.0.1'), 'listening');
  const directory = mkdtempSync(join(tmpdir(), 'troupe-proxy-'));
  using _removal = { [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
  const url = `https://127.0.0.1:${(api.address() as AddressInfo).port}`;
  writeFileSync(join(directory, 'kubeconfig'), kubeconfigText('dev', url, certificates));
  const injector = new FaultInjector(undefined);
  using proxy = new FaultProxy(injector);
  await proxy.listen(join(directory, 'kubeconfig'));

  const abandoned = createConfigMap(proxy.kubeconfigPath).on('error', () => {});
  const [received, late] = await once(api, 'request');
  await once(received.resume(), 'end');
  abandoned.destroy();
  while (proxy.isBusy) await sleep(5);
  late.writeHead(201).end('{}');

  api.on('request', (_, response) => response.writeHead(201).end('{}'));
  const [response] = await once(createConfigMap(proxy.kubeconfigPath), 'response');
  expect(response.resume().statusCode).toBe(201);
  expect(injector.traffic.get('create:configmaps')).toBe(2);
});
