// Debian's pebble, an ACME server for tests, with a DNS server of its own that gives every name one address.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from './real-cluster.ts';

const DNS = '127.0.0.1:8053';
const DNS_MANAGEMENT = '127.0.0.1:8055';
/** Every order needs a new challenge, and no request fails at random. */
const VARIABLES = { PEBBLE_AUTHZREUSE: '0', PEBBLE_VA_NOSLEEP: '1', PEBBLE_WFE_NONCEREJECT: '0' };

export type Pebble = Awaited<ReturnType<typeof startPebble>>;

/** Listens on `address`, one of this computer, and sends its challenges to port 80 there. */
export async function startPebble(folder: string, address: string, validSeconds: number) {
  const env = { PATH: `/usr/bin:${process.env.PATH}`, ...VARIABLES };
  const run = (program: string, args: string) => promisify(execFile)(program, args.split(' '), { env });
  const [certificate, privateKey] = [join(folder, 'pebble.crt'), join(folder, 'pebble.key')];
  const [config, root] = [join(folder, 'pebble.json'), join(folder, 'root.crt')];
  const subject = `-subj /CN=pebble -addext subjectAltName=IP:${address}`;
  await run(
    'openssl',
    `req -x509 -newkey rsa:2048 -nodes -keyout ${privateKey} -out ${certificate} ${subject}`,
  );
  const pebble = {
    listenAddress: `${address}:14000`,
    managementListenAddress: `${address}:15000`,
    certificate,
    privateKey,
    httpPort: 80,
    tlsPort: 443,
    certificateValidityPeriod: validSeconds,
  };
  writeFileSync(config, JSON.stringify({ pebble }));

  let log = '';
  const children: ChildProcess[] = [];
  function start(program: string, args: string): void {
    const child = spawn(program, args.split(' '), { env });
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (log += text));
    children.push(child);
  }
  async function stop(): Promise<void> {
    await Promise.all(children.map((child) => child.kill() && once(child, 'exit')));
  }
  const dnsFlags = `-dns01=${DNS} -management=${DNS_MANAGEMENT} -defaultIPv4=${address}`;
  start('pebble-challtestsrv', `${dnsFlags} -defaultIPv6= -http01= -https01= -tlsalpn01=`);
  start('pebble', `-config ${config} -dnsserver ${DNS}`);
  const fetchRoot = `-fsS --cacert ${certificate} -o ${root} https://${address}:15000/roots/0`;
  await until('pebble answers', () => run('curl', fetchRoot).catch(() => undefined)).catch(async () => {
    await stop();
    throw new Error(`pebble did not start:\n${log}`);
  });

  return {
    url: `https://${address}:14000/dir`,
    /** The file with the certificate of pebble's own HTTPS server. */
    certificate,
    /** The file with the root of the certificates that it issues. */
    root,
    log: () => log,
    /** While a host name does not resolve, its challenges fail. */
    async setResolves(host: string, resolves: boolean): Promise<void> {
      const url = `http://${DNS_MANAGEMENT}/${resolves ? 'clear' : 'set'}-servfail`;
      await run('curl', `-fsS -d ${JSON.stringify({ host })} ${url}`);
    },
    stop,
  };
}
