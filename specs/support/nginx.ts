// A private nginx that balances requests in turn, with its default timeouts, buffering and failure detection.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from './real-cluster.ts';

export interface Nginx {
  /** HTTP/1.1. */
  readonly url: string;
  /** HTTP/2, with a self-signed certificate. */
  readonly secureUrl: string;
  /** Its warnings and errors so far. */
  errors(): string;
  stop(): Promise<void>;
}

export async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

/** `ports` are those of the replicas on 127.0.0.1. */
export async function startNginx(ports: readonly number[]): Promise<Nginx> {
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-nginx-'));
  const [port, securePort] = await freePorts(2);
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost';
  execFileSync('openssl', [...request.split(' '), '-keyout', 'key', '-out', 'cert'], { cwd, stdio: 'pipe' });
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  );
  writeFileSync(
    join(cwd, 'nginx.conf'),
    `daemon off; master_process off; pid pid; error_log errors warn;
    events { worker_connections 768; }
    http {
      access_log off; ${paths.join(' ')}
      upstream replicas { ${ports.map((one) => `server 127.0.0.1:${one};`).join(' ')} }
      server {
        listen 127.0.0.1:${port};
        listen 127.0.0.1:${securePort} ssl http2;
        ssl_certificate cert; ssl_certificate_key key;
        location / { proxy_pass http://replicas; proxy_set_header Host $http_host; }
      }
    }`,
  );
  const env = { PATH: `${process.env.PATH}:/usr/sbin` };
  const child = spawn('nginx', ['-p', cwd, '-c', 'nginx.conf', '-e', 'errors'], { env, stdio: 'ignore' });
  await once(child, 'spawn');
  const exited = once(child, 'exit');
  const errors = () => readFileSync(join(cwd, 'errors'), 'utf8');
  // It writes the file after it has opened its ports.
  await until(
    'nginx listens',
    async () => child.exitCode !== null || existsSync(join(cwd, 'pid')) || undefined,
  );
  if (child.exitCode !== null) throw new Error(`nginx has exited: ${errors()}`);
  const stop = async () => {
    child.kill('SIGKILL');
    await exited;
    rmSync(cwd, { recursive: true, force: true });
  };
  return { url: `http://127.0.0.1:${port}`, secureUrl: `https://127.0.0.1:${securePort}`, errors, stop };
}
