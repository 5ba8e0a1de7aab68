// Waits until a computer that joined is active in the cluster: its node is Ready, or its host is serving. The checks
// use the computer's own credential and permissions.

import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { AgentClient } from '../../actors/node/agent/api/agent-client.ts';
import { AGENT_LIMITS } from '../../actors/node/agent/limits.ts';
import { decode } from '../../messaging/envelope.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import { pickSettings } from '../../messaging/nats/settings.ts';
import type { Clock, Message } from '../../messaging/ports.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import type { Context } from '../context.ts';
import { isReady } from '../ready.ts';
import { isLocalAgentReady } from '../state/ready-marker.ts';
import type { StateDirectory } from '../state/state-directory.ts';

const POLL_MS = 50;
const PING_WINDOW_MS = 250;

export interface MemberWaitOptions {
  readonly context: Context;
  readonly role: JoinRole;
  readonly name: string;
  readonly paths: StateDirectory;
  readonly clock: Clock;
  /** Returns true when the wait should be abandoned. */
  readonly shouldGiveUp: () => boolean;
}

export async function waitForMember(options: MemberWaitOptions): Promise<boolean> {
  const { context, clock } = options;
  const shared = { name: 'troupe join', clock, random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ ...shared, servers: context.server.split(','), ...pickSettings(context) });
  try {
    return await (options.role === 'node' ? waitForNode(nats, options) : waitForHost(nats, options));
  } finally {
    await nats.close();
  }
}

async function waitForNode(nats: NatsWorld, options: MemberWaitOptions): Promise<boolean> {
  const { name: node, clock, context, paths } = options;
  const world = { ...nats, clock, random: systemRandom(), trace: silentTrace };
  const client = new AgentClient({ world, cluster: context.cluster, node, shards: 1, limits: AGENT_LIMITS });
  // Not retry(): the caller decides when to give up, and both an error and a node that is not ready are retried.
  while (!options.shouldGiveUp()) {
    try {
      const found = await client.callApi('get', { plural: 'nodes', namespace: '', name: node });
      if (isReady(found as Node) && isLocalAgentReady(paths)) return true;
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND', 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS')) throw error;
    }
    await clock.sleep(POLL_MS);
  }
  return false;
}

/** Every host replies to the ping of the cluster's NATS micro service. */
async function waitForHost(
  { bus }: NatsWorld,
  { name, clock, context, shouldGiveUp }: MemberWaitOptions,
): Promise<boolean> {
  let hasReplied = false;
  const onReply = ({ data }: Message) => {
    const { metadata } = decode(data) as { metadata?: { host?: string } };
    hasReplied ||= metadata?.host === name;
  };
  const subject = `$SRV.PING.troupe-${context.cluster}`;
  while (!hasReplied && !shouldGiveUp()) {
    const ping = bus.channel(subject, new Uint8Array(0), undefined, onReply, () => {});
    ping.send();
    await clock.sleep(PING_WINDOW_MS);
    ping.close();
  }
  return hasReplied;
}
