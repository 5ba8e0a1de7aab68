// Waits until a machine that joined is active in the cluster: its node is Ready, or its host is serving. The checks use
// the machine's own credential and permissions.

import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { Wire } from '../../actors/node/agent/api/wire.ts';
import { AGENT_LIMITS } from '../../actors/node/agent/limits.ts';
import { decode } from '../../messaging/envelope.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import type { Clock, Message } from '../../messaging/ports.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import type { Context } from '../context.ts';
import { isReadyHere } from '../here.ts';
import type { Place } from '../place.ts';
import { isReady } from '../ready.ts';

const LOOK_MS = 50;
const ANSWERS_MS = 250;

export interface HeardOptions {
  readonly context: Context;
  readonly role: JoinRole;
  readonly name: string;
  readonly place: Place;
  readonly clock: Clock;
  /** Returns true when the wait should be abandoned. */
  readonly isOver: () => boolean;
}

export async function clusterHears(options: HeardOptions): Promise<boolean> {
  const { context, clock } = options;
  const { server, creds, ca } = context;
  const shared = { name: 'troupe join', clock, random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ ...shared, servers: server.split(','), creds, ca });
  try {
    return await (options.role === 'node' ? nodeIsReady(nats, options) : hostServes(nats, options));
  } finally {
    await nats.close();
  }
}

async function nodeIsReady(nats: NatsWorld, options: HeardOptions): Promise<boolean> {
  const { name: node, clock, context, place } = options;
  const world = { ...nats, clock, random: systemRandom(), trace: silentTrace };
  const wire = new Wire({ world, cluster: context.cluster, node, shards: 1, limits: AGENT_LIMITS });
  while (!options.isOver()) {
    try {
      const found = await wire.ask('get', { plural: 'nodes', namespace: '', name: node });
      if (isReady(found as Node) && isReadyHere(place)) return true;
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND', 'UNAVAILABLE', 'TIMEOUT')) throw error;
    }
    await clock.sleep(LOOK_MS);
  }
  return false;
}

/** Every host replies to the ping of the cluster's NATS micro service. */
async function hostServes(
  { bus }: NatsWorld,
  { name, clock, context, isOver }: HeardOptions,
): Promise<boolean> {
  let isHeard = false;
  const hear = ({ data }: Message) => {
    const { metadata } = decode(data) as { metadata?: { host?: string } };
    isHeard ||= metadata?.host === name;
  };
  const subject = `$SRV.PING.troupe-${context.cluster}`;
  while (!isHeard && !isOver()) {
    const asked = bus.channel(subject, new Uint8Array(0), undefined, hear, () => {});
    asked.send();
    await clock.sleep(ANSWERS_MS);
    asked.close();
  }
  return isHeard;
}
