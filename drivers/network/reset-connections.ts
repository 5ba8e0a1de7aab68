// Resets the connections that the `kubernetes` Service has routed to one gateway. A client sends nothing on a watch, so
// no packet rule can reach it: its socket is aborted in its own network namespace. conntrack shows which ones they are.

import type { WithdrawnGateway } from '../../actors/node/ports/proxy.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import type { Run } from './real-routes.ts';

/** Captures the client's address and port. */
const OPEN_FLOW = /^tcp\s.* (?:ESTABLISHED|SYN_SENT) src=([\d.]+) dst=\S+ sport=(\d+) /gm;
/** The kernel limits the size of a socket filter. */
const PORTS_AT_ONCE = 100;

/** Resolves to the number of connections. Errors: `SETUP`, after it has reset all that it can. */
export async function resetConnections(
  { service, gateway, pods }: WithdrawnGateway,
  run: Run = runProgram,
): Promise<number> {
  const selector = [
    ...['-p', 'tcp', '--orig-dst', service.ip, '--orig-port-dst', String(service.port)],
    ...['--reply-src', gateway.ip, '--reply-port-src', String(gateway.port)],
  ];
  const listed = await run('conntrack', ['-L', ...selector]);
  if (listed.exitCode !== 0) throw new TroupeError('SETUP', `conntrack: ${listed.stderr.trim()}`);
  const flows = [...listed.stdout.matchAll(OPEN_FLOW)].map(([, ip, port]) => ({ ip: ip!, port: port! }));
  let failure = '';
  for (const [ip, own] of groupBy(flows, (flow) => flow.ip)) {
    // Any other client is on the host network.
    const enter = pods.has(ip) ? ['nsenter', '-t', String(pods.get(ip)), '-n'] : [];
    for (let at = 0; at < own.length; at += PORTS_AT_ONCE) {
      const ports = own.slice(at, at + PORTS_AT_ONCE).map(({ port }) => `sport = :${port}`);
      const filter = `src ${ip} and dst ${service.ip}:${service.port} and ( ${ports.join(' or ')} )`;
      const [program = '', ...args] = [...enter, 'ss', '--kill', '--tcp', '--numeric', filter];
      const { stderr } = await run(program, args);
      failure ||= stderr.trim();
    }
  }
  // If the kernel cannot abort sockets, the client's next packet then reaches another gateway, which resets it.
  if (flows.length > 0) await run('conntrack', ['-D', ...selector]);
  if (failure) throw new TroupeError('SETUP', `ss: ${failure}`);
  return flows.length;
}
