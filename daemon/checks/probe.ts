// Implements the checks' probe on the real computer.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readdir, readFile, stat } from 'node:fs/promises';
import { createServer } from 'node:net';
import { dirname } from 'node:path';
import { type DiskLevels, diskLevels } from '../../drivers/pressure/real.ts';
import { findProgram } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import type { ComputerProbe } from './check.ts';

export function realProbe(): ComputerProbe {
  return {
    read: (path) => readFile(path, 'utf8').catch(() => undefined),
    list: (path) => readdir(path).catch(() => []),
    program: findProgram,
    run: runProgram,
    mode: (path) =>
      stat(path).then(
        ({ mode }) => mode & 0o777,
        () => undefined,
      ),
    disk,
    isPortTaken,
  };
}

/** Uses the nearest ancestor directory that exists. */
async function disk(path: string): Promise<DiskLevels> {
  const levels = await diskLevels(path);
  return levels.bytes || path === dirname(path) ? levels : disk(dirname(path));
}

let portTrials = 0;

/** Each trial binds a loopback address of its own, so only a listener at all addresses conflicts with it. */
async function isPortTaken(port: number): Promise<boolean> {
  portTrials += 1;
  const address = `127.${1 + (portTrials % 254)}.${(process.pid >> 8) % 256}.${process.pid % 256}`;
  const sockets = [
    createSocket('udp4').bind({ address, port, exclusive: true }),
    createServer().listen({ host: address, port, exclusive: true }),
  ];
  const results = await Promise.allSettled(sockets.map((socket) => once(socket, 'listening')));
  for (const socket of sockets) socket.close();
  return results.some((result) => result.status === 'rejected' && result.reason.code === 'EADDRINUSE');
}
