// The Endpoints of the Service `kubernetes`: the gateways that other machines and pods reach. Each one enters itself,
// looks now and then whether it still stands there, and takes out those that do not answer any more, since a host that
// was killed cannot do so itself. EndpointSlices follow by themselves.
import { lookup } from 'node:dns/promises';
import { connect } from 'node:net';
import type { Client } from '../../messaging/client/index.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { EndpointSubset, Endpoints } from '../../schemas/service/endpoints.ts';

const NAME = 'default/kubernetes';
const LOOK_MS = 15_000;
const ANSWER_MS = 2_000;
/** Looks in a row at which one has not answered before it is taken out. */
const MOST_SILENT = 3;
/** Gateways that begin at the same moment overtake each other. */
const MOST_ATTEMPTS = 20;

export interface Announced {
  readonly client: Client;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly address: string;
  readonly port: number;
  /** How often it looks. Default 15,000. */
  readonly lookMs?: number;
  /** Whether another one answers; default: whether somebody listens there. */
  readonly isThere?: (place: Address) => Promise<boolean>;
}

export interface Address {
  readonly ip: string;
  readonly port: number;
}

/** Until what it returns is called, which resolves when the entry is gone. */
export function announce(announced: Announced): () => Promise<void> {
  const ending = new AbortController();
  const kept = keepEntered(announced, ending.signal).catch((error: unknown) => {
    announced.trace.log('warn', 'failed to publish the address of the Kubernetes API', {
      message: String(error),
    });
  });
  return () => {
    ending.abort();
    return kept;
  };
}

async function keepEntered(announced: Announced, signal: AbortSignal): Promise<void> {
  const { client, clock, trace, address, port, lookMs = LOOK_MS } = announced;
  const { isThere = (other) => answers(clock, other) } = announced;
  const { address: ip } = await lookup(address);
  const own = { ip, port };
  /** Looks in a row at which each has not answered. */
  const silent = new Map<string, number>();
  while (!signal.aborted) {
    try {
      for (const other of await enter(client, own)) {
        const key = `${other.ip} ${other.port}`;
        silent.set(key, (await isThere(other)) ? 0 : (silent.get(key) ?? 0) + 1);
        if (silent.get(key)! >= MOST_SILENT) await change(client, (now) => without(now, other));
      }
    } catch (error) {
      const fields = { message: String(error) };
      trace.log('warn', 'the Endpoints of the Kubernetes API are not up to date', fields);
    }
    await clock.sleep(lookMs, signal);
  }
  await change(client, (now) => without(now, own));
}

/** Resolves to the other ones. */
async function enter(client: Client, own: Address): Promise<Address[]> {
  const places = await change(client, (now) => {
    const isThere = now.some(({ ip, port }) => ip === own.ip && port === own.port);
    return isThere ? now : [...now, own];
  });
  return without(places, own);
}

/** Written only when it changes something, and anew when somebody else was faster. */
async function change(client: Client, to: (places: Address[]) => Address[]): Promise<Address[]> {
  for (let attempt = 1; ; attempt += 1) {
    const current = await client.get('endpoints', NAME).catch((error: unknown) => {
      if (hasCode(error, 'NOT_FOUND')) return undefined;
      throw error;
    });
    const before = placesIn(current as Endpoints | undefined);
    const after = to(before);
    if (current && after.length === before.length) return after;
    const resourceVersion = current?.metadata.resourceVersion;
    const object = endpointsOf(after, resourceVersion);
    try {
      await (current ? client.replace(object) : client.create(object));
      return after;
    } catch (error) {
      const isOvertaken = hasCode(error, 'CONFLICT', 'ALREADY_EXISTS', 'NOT_FOUND');
      if (!isOvertaken || attempt >= MOST_ATTEMPTS) throw error;
    }
  }
}

function without(places: readonly Address[], { ip, port }: Address): Address[] {
  return places.filter((place) => place.ip !== ip || place.port !== port);
}

/** Exported for its spec. */
export function placesIn(endpoints: Pick<Endpoints, 'subsets'> | undefined): Address[] {
  return (endpoints?.subsets ?? []).flatMap(({ addresses = [], ports = [] }) =>
    ports.flatMap(({ port }) => addresses.map(({ ip }) => ({ ip, port }))),
  );
}

/** Those with the same port together. Exported for its spec. */
export function endpointsOf(places: readonly Address[], resourceVersion?: string): KubeObject {
  const ports = [...new Set(places.map(({ port }) => port))].sort((left, right) => left - right);
  const subsets: EndpointSubset[] = ports.map((port) => ({
    addresses: places.filter((place) => place.port === port).map(({ ip }) => ({ ip })),
    ports: [{ name: 'https', port, protocol: 'TCP' }],
  }));
  const metadata = { name: 'kubernetes', namespace: 'default', ...(resourceVersion && { resourceVersion }) };
  return { apiVersion: 'v1', kind: 'Endpoints', metadata, subsets };
}

/** Whether somebody listens there. */
function answers(clock: Clock, { ip, port }: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: ip, port });
    const end = (isThere: boolean) => {
      timer.cancel();
      socket.destroy();
      resolve(isThere);
    };
    const timer = clock.after(ANSWER_MS, () => end(false));
    socket.once('connect', () => end(true));
    socket.once('error', () => end(false));
  });
}
