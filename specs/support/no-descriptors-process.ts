// Calls the node's drivers after using up all file descriptors, and prints the outcomes. An uncaught error ends it.
import { closeSync, openSync } from 'node:fs';
import { Readable } from 'node:stream';
import { ShareProcess } from '../../drivers/files/real-share-process.ts';
import { isPresent } from '../../drivers/files/real-user-paths.ts';
import { isOnThisNode } from '../../drivers/network/pod-listeners.ts';
import { containerdImport } from '../../drivers/runtime/containerd/containerd-import.ts';
import { isContainerd, shimTask } from '../../drivers/runtime/containerd/containerd-processes.ts';
import { reapStrayShims } from '../../drivers/runtime/containerd/stray-shims.ts';
import { runTool } from '../../drivers/storage/real-snapshots/tool.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { runProgram } from '../../messaging/system/programs.ts';

const stopping = new AbortController();
const { signal } = stopping;
const runtime: any = { version: async () => ({ runtimeName: 'containerd' }), imageFsInfo: async () => [] };
const share: any = { device: '0:1', type: 'fuse' };
const socket = '/nonexistent';

const CALLS: Record<string, () => Promise<unknown>> = {
  program: async () => (await runProgram('true', [])).stderr,
  tool: async () => (await runTool(['true'], { signal })).stderr,
  import: () => containerdImport(socket, runtime)({ archive: Readable.from([]), signal } as never),
  share: () => ShareProcess.use(share, '/', (child) => child.call('/', 'stat', ['/'])),
  path: () => isPresent('/'),
  relay: async () => isOnThisNode('192.0.2.1', '10.0.0.0/24'),
  containerd: async () => isContainerd(process.pid, socket),
  task: async () => shimTask(process.pid),
  shims: () =>
    new Promise((log) => {
      void reapStrayShims({ runtime, socket, clock: systemClock(), signal, log, checkIntervalMs: 1 });
    }),
};

async function main(): Promise<void> {
  const held: number[] = [];
  try {
    for (;;) held.push(openSync('/dev/null', 'r'));
  } catch {
    // None is left.
  }
  const outcomes: Record<string, unknown> = {};
  for (const [name, call] of Object.entries(CALLS)) outcomes[name] = await call().catch(String);
  stopping.abort();
  for (const fd of held) closeSync(fd);
  console.log(JSON.stringify(outcomes));
}

void main();
