// A node's NATS proxy. Its arguments are BRIDGE POD_CIDR PORT SOCKET VERSION, by which an agent recognizes it. It gets
// the pods' credentials on that socket, and keeps them only in memory.
import { createServer, type Socket } from 'node:net';
import { setFlagsFromString } from 'node:v8';
import { linesOf } from '../../drivers/dns/real-framing.ts';
import { IsolationProxy } from '../../drivers/network/nats-isolation/proxy.ts';
import {
  EXIT_DRAIN_MS,
  type ProxyCalls,
  type ProxyReply,
  type ProxyRequest,
} from '../../drivers/network/nats-proxy-protocol.ts';
import { PodListeners } from '../../drivers/network/pod-listeners.ts';
import { collectStreamBuffers } from '../heap.ts';

/** Each read leaves a buffer, which only a collection frees. */
const COLLECTION_BYTES = 2 * 2 ** 20;
const REFUSAL_NOTICE_MS = 10_000;

const [, podCIDR, port, socketPath] = process.argv.slice(2) as [string, string, string, string];
const proxy = new IsolationProxy();
const listeners = new PodListeners();
const agents = new Set<Socket>();
/** The addresses whose refusal was reported within `REFUSAL_NOTICE_MS`. */
const refused = new Set<string>();

const calls: ProxyCalls = {
  admit: (uid, credential) => proxy.admit(uid, credential),
  expect: (servers) => proxy.expect(servers),
  release: (uid) => proxy.release(uid),
  retain: (uids) => proxy.retain(uids),
  listen: () => listeners.open(podCIDR, Number(port), (socket) => proxy.serve(socket)),
  closeConnections: (uid, openAt) => proxy.closeConnections(uid, openAt),
  drain: (uid, options) => proxy.drain(uid, options),
  traffic: () => [...proxy.traffic()],
};

function notify(text: string): void {
  // An agent that does not read must not fill this process' memory. While a gate is closed, it also polls.
  for (const agent of agents) if (!agent.writableNeedDrain) agent.write(`!${text}\n`);
}

proxy.onSubscribed = notify;
proxy.onRefusal = listeners.onRefusal = (source, reason) => {
  if (refused.has(source)) return;
  refused.add(source);
  setTimeout(() => refused.delete(source), REFUSAL_NOTICE_MS);
  notify(`${source} ${reason.replace(/\s+/g, ' ')}`);
};

/** An error of the parser would quote the line, which can have a credential, so nothing is thrown into the log. */
async function replyTo(line: string): Promise<ProxyReply> {
  try {
    const { name, args } = JSON.parse(line) as ProxyRequest;
    return { result: await Reflect.apply(calls[name], calls, args) };
  } catch (error) {
    return { error: (error as Error).message };
  }
}

async function serveAgent(socket: Socket): Promise<void> {
  socket.on('error', () => socket.destroy());
  agents.add(socket);
  for await (const line of linesOf(socket)) socket.write(`${JSON.stringify(await replyTo(line))}\n`);
  agents.delete(socket);
}

if (!socketPath) throw new Error('this program is started by an agent of the same release');
// Another thread would free the buffers too late on a busy computer.
setFlagsFromString('--no-concurrent-array-buffer-sweeping');
collectStreamBuffers(COLLECTION_BYTES);
process.once('SIGTERM', () => void proxy.drainAll(EXIT_DRAIN_MS).then(() => process.exit()));
createServer((socket) => void serveAgent(socket)).listen(socketPath);
