// Does what Docker Desktop does with published ports: each TCP port on a machine's loopback also opens on the loopback
// of a new network namespace. A second process runs there, and hands over the sockets that it listens on.
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';

const LISTENER = /: 0100007F:(\w{4}) 00000000:0000 0A /g;

if (process.send) {
  process.on('message', (port) => {
    const server = createServer().on('error', () => {});
    server.listen(port, '127.0.0.1', () => process.send(port, server, () => server.close()));
  });
  writeFileSync('desktop.pid', String(process.pid));
} else {
  const script = ['sh', '-ec', 'ip link set lo up; exec "$@"', 'sh', ...process.argv];
  const child = spawn('unshare', ['--net', ...script], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  const servers = new Map();
  child.on('message', (port, server) => {
    servers.set(port, server);
    server.on('connection', (socket) => pipeline(socket, connect(port, '127.0.0.1'), socket, () => {}));
  });
  setInterval(() => {
    const found = readFileSync('/proc/net/tcp', 'utf8').matchAll(LISTENER);
    const ports = [...found].map(([, hex]) => Number.parseInt(hex, 16));
    for (const port of ports) if (!servers.has(port)) child.send(port);
    for (const [port, server] of servers) if (!ports.includes(port) && servers.delete(port)) server.close();
  }, 1_000);
}
