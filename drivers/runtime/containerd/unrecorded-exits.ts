// Keeps the exit code of a container that has exited while the private containerd was down, or whose exit it missed.
//
// From 1.7, a starting containerd deletes a stopped task before its CRI service has read the exit code, and reports
// 255. The shim still has the code, so it is written to the container's status before containerd is launched.
import { readdir, readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import path from 'node:path';
import type { MessageTypeDefinition } from '@grpc/proto-loader';
import { writeDurably } from '../../../messaging/nats-server/durable-file.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { loadCriProtocol } from '../cri/cri.ts';
import { CONTAINERD_NAMESPACE } from '../cri/cri-events.ts';
import type { Wire } from '../cri/cri-shapes.ts';
import type { ContainerdPaths } from './containerd-config.ts';

const CONCURRENT_CALLS = 32;
const CALL_TIMEOUT_MS = 2_000;
/** A ttrpc frame starts with its length, its stream, its type and its flags. */
const HEADER_BYTES = 10;
const REQUEST_TYPE = 1;
/** The status is edited as text, because its nanoseconds do not fit a number. Any other format is left alone. */
const RUNNING =
  /(?<=^\{"Version":"v1",)"Pid":\d+,("CreatedAt":\d+,"StartedAt":[1-9]\d*),"FinishedAt":0,"ExitCode":0/;

/** containerd must not be running. `shim` is any of its shims, whose mount namespace has the sockets of all. */
export async function recordExits(paths: ContainerdPaths, shim: number, clock: Clock): Promise<void> {
  const bundles = path.join(paths.state, 'io.containerd.runtime.v2.task', CONTAINERD_NAMESPACE);
  const read = (file: string) => readFile(file, 'utf8').catch(() => '');
  await inParallel(await readdir(bundles).catch(() => []), CONCURRENT_CALLS, async (id) => {
    const file = path.join(paths.root, 'io.containerd.grpc.v1.cri', 'containers', id, 'status');
    const status = await read(file);
    if (!RUNNING.test(status)) return;
    const bootstrap = await read(path.join(bundles, id, 'bootstrap.json'));
    const address = bootstrap || (await read(path.join(bundles, id, 'address')));
    const socket = /unix:\/\/([^"\s]+)/.exec(address)?.[1];
    if (socket === undefined) return;
    const version = /"version":3\b/.test(bootstrap) ? 3 : 2;
    const task = await stateOf(`/proc/${shim}/root${socket}`, version, id, clock).catch(() => undefined);
    if (task?.status !== 'STOPPED' || !(task.exitedAt?.seconds > 0)) return;
    const finishedAt = `${task.exitedAt.seconds}${String(task.exitedAt.nanos).padStart(9, '0')}`;
    const exited = `"Pid":0,$1,"FinishedAt":${finishedAt},"ExitCode":${task.exitStatus | 0}`;
    await writeDurably(file, status.replace(RUNNING, exited));
  });
}

/** Asks a shim for the state of a task. A refused call has an empty payload, and so the status UNKNOWN. */
async function stateOf(socket: string, version: number, id: string, clock: Clock): Promise<Wire> {
  const payload = messageType('ProcessId').serialize({ containerId: id });
  const service = `containerd.task.v${version}.Task`;
  const request = messageType('ShimRequest').serialize({ service, method: 'State', payload });
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32BE(request.length, 0);
  header.writeUInt32BE(1, 4);
  header.writeUInt8(REQUEST_TYPE, 8);
  const connection = connect(socket);
  const timer = clock.after(CALL_TIMEOUT_MS, () => connection.destroy());
  try {
    connection.write(Buffer.concat([header, request]));
    let frame = Buffer.alloc(0);
    for await (const bytes of connection) {
      frame = Buffer.concat([frame, bytes]);
      if (frame.length < HEADER_BYTES || frame.length < HEADER_BYTES + frame.readUInt32BE(0)) continue;
      const response = messageType('ShimResponse').deserialize(frame.subarray(HEADER_BYTES));
      return messageType('ShimState').deserialize(Buffer.from(response.payload));
    }
    throw new Error('the shim did not answer');
  } finally {
    timer.cancel();
    connection.destroy();
  }
}

function messageType(name: string): MessageTypeDefinition<Wire, Wire> {
  const { definition } = loadCriProtocol();
  return definition[`containerd.services.tasks.v1.${name}`] as MessageTypeDefinition<Wire, Wire>;
}
