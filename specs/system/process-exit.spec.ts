// A process that Troupe reports as stopped has released its ports. A large heap prolongs the time between the loss
// of its command line and the closing of its sockets, and the clock polls without delay to observe that interval.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startNatsServer } from '../../daemon/nats-server/index.ts';
import { terminateProcesses } from '../../daemon/supervision/roles.ts';
import { terminateContainerd } from '../../drivers/runtime/containerd/containerd.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import type { Clock } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { isExiting, isRunning } from '../../messaging/system/process-state.ts';
import { commandLine, killAndWait } from '../../messaging/system/processes.ts';

const LISTENER = `
  globalThis.heap = Buffer.alloc(200e6, 1);
  const server = require('net').createServer().listen(0, '127.0.0.1', () => console.log(server.address().port));`;

const clock: Clock = Object.assign(Object.create(systemClock()), { sleep: async () => {} });
const children: ChildProcess[] = [];
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-process-exit-'));
});

afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  rmSync(directory, { recursive: true });
});

async function listener(argv0 = 'node', ...args: string[]) {
  const child = spawn(process.execPath, ['-e', LISTENER, ...args], { argv0 });
  children.push(child);
  const [port] = await once(child.stdout, 'data');
  return { pid: child.pid!, port: Number(String(port)) };
}

function isListening(port: number): boolean {
  const local = `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  return readFileSync('/proc/net/tcp', 'utf8').includes(`${local} 00000000:0000 0A`);
}

test('a killed process counts as exiting until its port is free, and as exited before it is reaped', async () => {
  const { pid, port } = await listener();
  expect([isRunning(pid), isExiting(pid), isListening(port)]).toEqual([true, false, true]);
  process.kill(pid, 'SIGKILL');
  // Node reaps children from the event loop, which these loops block.
  while (commandLine(pid).length > 0);
  while (isExiting(pid));
  expect([isRunning(pid), isListening(port)]).toEqual([false, false]);
  expect(readFileSync(`/proc/${pid}/status`, 'utf8')).toMatch(/^State:\s+Z/m);
});

test.each([
  ['a cluster process', (pid: number) => terminateProcesses([pid], { clock, withinMs: 30_000 })],
  ['a shim or lab process', (pid: number) => killAndWait([pid], clock, 30_000)],
  ['containerd', (pid: number) => terminateContainerd(containerdPaths(directory), pid, clock)],
])('terminating %s waits until its port is free', async (_, terminate) => {
  const { pid, port } = await listener('containerd', containerdPaths(directory).config);
  await terminate(pid);
  expect(isListening(port)).toBe(false);
});

test('stopping an adopted nats-server waits until its port is free', async () => {
  for (let round = 0; round < 10; round += 1) {
    const first = await startNatsServer({ directory });
    try {
      await (await startNatsServer({ directory, clock })).kill();
      expect([isRunning(first.pid), isListening(first.port)]).toEqual([false, false]);
    } finally {
      await first.stop();
    }
  }
});
