// A node's DNS process. Its arguments are BRIDGE ADDRESS DOMAIN SOCKET VERSION, by which an agent recognizes it. It
// answers from the records that an agent last sent, and forwards other names. Every node pays for this file's imports
// in memory, so it imports no schema and no NATS client.
import { createServer, type Socket } from 'node:net';
import { Forwarder } from '../../actors/node/agent/network/dns/forwarder.ts';
import { DnsQueryHandler } from '../../actors/node/agent/network/dns/query-handler.ts';
import type { DnsStatus } from '../../actors/node/agent/network/dns/supervised-server.ts';
import { Zone } from '../../actors/node/agent/network/dns/zone.ts';
import { ZoneResponses } from '../../actors/node/agent/network/dns/zone-responses.ts';
import { ReceivedNames } from '../../actors/node/agent/network/dns/zone-updates.ts';
import { DNS_LIMITS as limits } from '../../actors/node/ports/dns-limits.ts';
import { computerNameServers, dockerHostAddresses } from '../../drivers/computer/real-resolver.ts';
import { linesOf } from '../../drivers/dns/real-framing.ts';
import { RealDnsSockets } from '../../drivers/dns/real-sockets.ts';
import type { Trace } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { systemRandom } from '../../messaging/system/random.ts';

/** How the process waits for its predecessor to release the port. After that, it tries again with each update. */
const TAKE_OVER = { delayMs: 10, withinMs: 60_000 };

const [, address, domain, socketPath] = process.argv.slice(2) as [string, string, string, string];
const clock = systemClock();
const random = systemRandom();
const sockets = new RealDnsSockets(clock, limits);
const view = new ReceivedNames();
let queryError: string | undefined;
const trace: Pick<Trace, 'log'> = {
  log(_level, _message, fields) {
    queryError = String(fields?.error);
  },
};
const zone = new Zone({ view, domain, random, address: () => address });
const handler = new DnsQueryHandler({
  zone,
  responses: new ZoneResponses(zone),
  forwarder: new Forwarder({
    clock,
    random,
    sockets,
    limits,
    servers: computerNameServers(clock),
    own: () => [address],
  }),
  hostsAddresses: dockerHostAddresses,
  trace,
});
let listening: Promise<string | undefined> | undefined;
let isFirstUpdate = true;

/** Idempotent. Resolves to the reason if the process cannot listen. */
function listen(): Promise<string | undefined> {
  const onEnd = (reason: string) => {
    listening = undefined;
    return reason;
  };
  listening ??= sockets
    .listen({ address, port: limits.port }, (bytes, transport) => handler.answer(bytes, transport), onEnd)
    .then(
      () => undefined,
      ({ message }: Error) => onEnd(message),
    );
  return listening;
}

/**
 * The port opens only after the first update: a resolver repeats a query that got no answer, but fails on SERVFAIL. It
 * also opens if the agent has no records yet, so that outside names are forwarded.
 */
async function serveAgent(socket: Socket): Promise<void> {
  socket.on('error', () => socket.destroy());
  for await (const line of linesOf(socket)) {
    view.apply(JSON.parse(line));
    if (isFirstUpdate)
      void poll({ clock, ...TAKE_OVER }, undefined, async () => (await listen()) === undefined);
    isFirstUpdate = false;
    const status: DnsStatus = { failure: await listen(), queryError };
    queryError = undefined;
    socket.write(`${JSON.stringify(status)}\n`);
  }
}

if (!socketPath) throw new Error('this program is started by an agent of the same release');
createServer((socket) => void serveAgent(socket)).listen(socketPath);
