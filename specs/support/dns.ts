// Queries a DNS server, simulated or real, for the addresses of a Service.
import { decode, encode } from 'dns-packet';
import type { DnsSockets } from '../../actors/node/ports/dns-sockets.ts';

/** Returns the sorted addresses of a Service, given as `name.namespace`. */
export async function resolveService(
  sockets: Pick<DnsSockets, 'exchange'>,
  server: string,
  name: string,
): Promise<string[]> {
  const bytes = encode({
    type: 'query',
    id: 1,
    questions: [{ type: 'A', name: `${name}.svc.cluster.local` }],
  });
  const query = { server: { address: server, port: 53 }, bytes, way: 'udp' as const, timeoutMs: 5_000 };
  const { answers = [] } = decode(Buffer.from(await sockets.exchange({ ...query, isAnswer: () => true })));
  return answers.map((one) => (one as { data: string }).data).sort();
}
