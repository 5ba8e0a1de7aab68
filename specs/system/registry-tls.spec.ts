// Which certificates a real containerd accepts from a registry, for the `tls` settings of registries.yaml.
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { newAuthority, newServerCertificate } from '../../daemon/nats-server/certificate.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { parseRegistries } from '../../drivers/runtime/containerd/registries-file.ts';
import { hostsFiles, writeHostsFiles } from '../../drivers/runtime/containerd/registry-hosts.ts';
import { type RealRuntime, startRealRuntime } from '../support/real-runtime.ts';

jest.setTimeout(60_000);

const DAY_MS = 86_400_000;

let real: RealRuntime;
let server: Server;

beforeAll(async () => {
  real = await startRealRuntime();
  const own = await newAuthority('own', Date.now(), DAY_MS);
  const other = await newAuthority('other', Date.now(), DAY_MS);
  await writeFile(`${real.directory}/own.crt`, own.certificate);
  await writeFile(`${real.directory}/other.crt`, other.certificate);
  const { certificate: cert, key } = await newServerCertificate(own, ['127.0.0.1'], Date.now(), DAY_MS);
  server = createServer({ cert, key }, (_request, response) => response.writeHead(404).end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
});

afterAll(async () => {
  server.close().closeAllConnections();
  expect(await real.remove()).toEqual([]);
});

// The registry has no images, so a pull that accepts its certificate ends with "not found".
test.each([
  ['ca_file: own.crt', 'not found'],
  ['ca_file: other.crt', 'certificate signed by unknown authority'],
  ['insecure_skip_verify: true', 'not found'],
])('with %s, a pull ends with "%s"', async (tls, message) => {
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const text = `configs: { "${host}": { tls: { ${tls} } } }`;
  const registries = parseRegistries(text, `${real.directory}/registries.yaml`);
  await writeHostsFiles(containerdPaths(real.containerdDirectory).mirrors, hostsFiles({}, registries));
  await expect(real.runtime.pullImage(`${host}/absent`)).rejects.toThrow(message);
});
