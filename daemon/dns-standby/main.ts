// The standby DNS server: `dns-standby.js BRIDGE ADDRESS STATE-DIRECTORY`. It takes port 53 when the agent releases it,
// answers from the Services that the agent last saved, and forwards other names. The next agent kills it, and so does
// the removal of the pod network.
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Forwarder } from '../../actors/node/agent/network/dns/forwarder.ts';
import { DnsQueryHandler } from '../../actors/node/agent/network/dns/query-handler.ts';
import { Zone } from '../../actors/node/agent/network/dns/zone.ts';
import { CACHE_FILE, cachedView } from '../../actors/node/agent/network/services/cache.ts';
import { NO_RESOLVER } from '../../actors/node/agent/pod/dns.ts';
import { realNodePaths } from '../../actors/node/agent/real/real-removal.ts';
import { computerDns } from '../../actors/node/agent/real/real-resolver.ts';
import { DNS_LIMITS as limits } from '../../actors/node/drivers/dns/limits.ts';
import { RealDnsSockets } from '../../actors/node/drivers/dns/real-sockets.ts';
import type { DnsResponder } from '../../actors/node/ports/dns-sockets.ts';
import { poll, retry } from '../../messaging/retry.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import { standardErrorTrace } from '../../messaging/system/standard-error.ts';
import { statePaths } from '../state-directory.ts';

const LISTEN_POLL_MS = 5;
/** An agent that still has the port after this time is not being stopped. */
const LISTEN_WITHIN_MS = 60_000;
const EXIT_POLL_MS = 200;

const [bridge, address, directory] = process.argv.slice(2) as [string, string, string];
const paths = statePaths(directory);
const clock = systemClock();
const trace = standardErrorTrace(clock);
const sockets = new RealDnsSockets(clock, limits);

function loadHandler(): DnsQueryHandler {
  let view = cachedView(undefined);
  try {
    view = cachedView(readFileSync(join(realNodePaths(paths.node).files, CACHE_FILE)));
  } catch (error) {
    trace.log('warn', 'the standby DNS server cannot read the Service cache', { error });
  }
  const zone = new Zone({ view, domain: NO_RESOLVER.clusterDomain, address: () => address });
  const upstream = { servers: () => computerDns().servers, own: () => [address] };
  const forwarder = new Forwarder({ ...upstream, clock, random: systemRandom(), sockets, limits });
  return new DnsQueryHandler({ zone, forwarder, trace });
}

function fail(error: unknown): never {
  trace.log('warn', 'the standby DNS server is exiting', { error });
  process.exit(1);
}

async function serve(): Promise<void> {
  let handler: DnsQueryHandler | undefined;
  const answer: DnsResponder = (bytes, transport) => {
    // The agent can write the cache for as long as it has the port.
    handler ??= loadHandler();
    return handler.answer(bytes, transport);
  };
  await retry({ clock, delayMs: LISTEN_POLL_MS, withinMs: LISTEN_WITHIN_MS }, undefined, () =>
    sockets.listen({ address, port: limits.port }, answer, fail),
  );
  trace.log('warn', 'until the agent runs again, DNS serves the last known records', { address });
  // COMPAT(0.6.0): it kills no standby, so this one exits when another agent is ready or the bridge is gone.
  const readyAt = () => statSync(paths.ready, { throwIfNoEntry: false })?.mtimeMs;
  const former = readyAt();
  const isOver = () =>
    (readyAt() ?? former) !== former || !readFileSync('/proc/net/dev', 'utf8').includes(`${bridge}:`);
  await poll({ clock, delayMs: EXIT_POLL_MS }, undefined, isOver);
}

// The callback ignores a parent that has stopped waiting.
process.send?.('ready', () => {});
serve().then(() => process.exit(), fail);
