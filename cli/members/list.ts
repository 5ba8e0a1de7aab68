// `troupe member list`: each member with the health of its server, host and node.

import {
  type ClusterHealth,
  failuresTolerated,
  type StreamAtRisk,
  streamsAtRisk,
  verifiedHealth,
} from '../../daemon/members/health.ts';
import { holdAdvice, NO_GOOD_COPY, readHold } from '../../daemon/members/hold.ts';
import { describeJoin, type Membership, quorumOf, serverUrls } from '../../daemon/members/list.ts';
import { connectAdmin, readList } from '../../daemon/members/list-store.ts';
import { hostPort } from '../../daemon/nats-server/index.ts';
import { isReady } from '../../daemon/ready.ts';
import { describeStream } from '../../daemon/store/inventory.ts';
import { describeDamage } from '../../daemon/store/replica-damage.ts';
import { decode } from '../../messaging/envelope.ts';
import type { Bus, Clock, Message } from '../../messaging/ports.ts';
import type { Node } from '../../schemas/node.ts';
import { alignRows } from '../print/table.ts';
import type { Session } from '../session.ts';
import { type LocalMember, withClient } from './context.ts';
import { warnOfUnrecorded } from './credentials.ts';

const REQUEST_MS = 5_000;
const PING_MS = 5_000;

interface Processes {
  readonly hosts: ReadonlySet<string>;
  /** Undefined if the API did not respond. */
  readonly nodes: readonly Node[] | undefined;
}

/** Resolves to 1 unless every member is healthy, so that a script can wait between restarts. */
export async function list(
  session: Session,
  local: LocalMember,
  known: Membership,
  asJson: boolean,
): Promise<number> {
  const membership = await newest(local, known);
  const hold = readHold(local.paths.nats);
  const health = await verifiedHealth(local.store, membership);
  const { hosts, nodes } = await processesOf(session, local, health);
  const members = health.members.map(
    ({ member: { name, server, address, port, routePort, joining }, version, store: reported }) => {
      const store = hold && server === membership.self ? 'damaged' : reported;
      const found = nodes?.find(({ metadata }) => metadata.name === name);
      const node = nodes ? (found && isReady(found) ? 'Ready' : 'NotReady') : 'unknown';
      const host = hosts.has(`${name}-host`) ? 'serving' : health.hasQuorum ? 'down' : 'unknown';
      const isHealthy =
        ['leader', 'current', 'none'].includes(store) && host === 'serving' && node === 'Ready';
      const status = joining
        ? 'Joining'
        : store === 'unreachable'
          ? 'Unreachable'
          : isHealthy
            ? 'Healthy'
            : 'Degraded';
      const troupe = found?.status?.nodeInfo?.kubeletVersion;
      return {
        name,
        status,
        address: hostPort(address, port),
        routePort,
        store,
        host,
        node,
        nats: version,
        troupe,
      };
    },
  );
  const damaged = health.members.flatMap(({ member: { name, server }, damage }) => {
    if (damage) return [{ member: name, description: describeDamage(damage), objects: damage.objects }];
    return hold && server === membership.self ? [{ member: name, ...hold }] : [];
  });
  const atRisk = await checkStreams(session, local, membership, health);
  if (asJson) {
    const summary = {
      quorum: health.hasQuorum,
      failuresTolerated: failuresTolerated(health),
      damaged,
      streamsAtRisk: atRisk,
    };
    session.printJson({ ...summary, members });
  } else {
    const rows = members.map((one) => Object.values(one).map((value) => value ?? '<unknown>'));
    const header = ['NAME', 'STATUS', 'ADDRESS', 'ROUTE-PORT', 'STORE', 'HOST', 'NODE', 'NATS', 'TROUPE'];
    session.io.stdout.write(alignRows([header, ...rows], { minWidth: 0, padding: 3 }));
    for (const { member, description } of damaged) session.warn(`Member "${member}": ${description}.`);
    if (hold) session.warn(`${holdAdvice(hold)} See ${local.paths.log('up')}.`);
    warnOfOperations(session, membership);
    session.warn(summaryOf(health));
    for (const stream of atRisk) session.warn(describeRisk(stream));
    warnOfUnrecorded(session, local, membership.list);
  }
  return members.every(({ status }) => status === 'Healthy') ? 0 : 1;
}

function warnOfOperations(session: Session, { list: { members, restoring } }: Membership): void {
  const join = describeJoin(members.find(({ joining }) => joining));
  if (join) session.warn(`Waiting for ${join}.`);
  if (restoring) session.warn('The hosts are stopped until "troupe restore" has finished.');
}

/** This computer's copy is out of date while its supervisor is stopped. */
async function newest({ store }: LocalMember, membership: Membership): Promise<Membership> {
  try {
    await using admin = await connectAdmin(store, serverUrls(membership));
    const stored = await readList(admin, store.cluster);
    return stored && stored.revision > membership.revision ? { ...membership, ...stored } : membership;
  } catch {
    return membership;
  }
}

async function checkStreams(
  session: Session,
  { store }: LocalMember,
  membership: Membership,
  health: ClusterHealth,
): Promise<StreamAtRisk[]> {
  if (!health.hasQuorum || !membership.replicated) return [];
  return streamsAtRisk(store, membership, health).catch(({ message }: Error) => {
    session.warn(`Your streams were not checked: ${message}.`);
    return [];
  });
}

function describeRisk(stream: StreamAtRisk): string {
  const names = stream.members.map((name) => `"${name}"`).join(' and ');
  return `Warning: ${describeStream(stream)} is ${names ? `only on ${names}` : 'offline: no running member has it'}.`;
}

function summaryOf(health: ClusterHealth): string {
  const { members, hasQuorum } = health;
  const holders = members.filter(({ store }) => store !== 'none');
  if (holders.every(({ store }) => store === 'damaged'))
    return `No member has an intact replica. ${NO_GOOD_COPY}`;
  if (hasQuorum && failuresTolerated(health) > 0) return 'The cluster survives the loss of any one member.';
  if (hasQuorum)
    return 'The cluster would not survive the loss of another member: it needs three healthy ones.';
  const reachable = members.filter(({ store }) => store !== 'unreachable').length;
  if (reachable >= quorumOf(members.length)) return 'The NATS servers have no leader yet.';
  return `Quorum is lost: ${reachable} of ${members.length} members respond. Start more, or see "troupe member reset".`;
}

async function processesOf(session: Session, local: LocalMember, health: ClusterHealth): Promise<Processes> {
  const unknown = { hosts: new Set<string>(), nodes: undefined };
  if (!health.hasQuorum) return unknown;
  const expected = health.members
    .filter(({ store }) => store !== 'unreachable')
    .map(({ member }) => `${member.name}-host`);
  return withClient(session, local, REQUEST_MS, async (client, { bus }) => {
    const [hosts, nodes] = await Promise.all([
      servingHosts(bus, session.clock, local.plan.cluster, expected),
      client.list('nodes').catch(() => undefined),
    ]);
    return { hosts, nodes: nodes?.items };
  }).catch(() => unknown);
}

/** Every host replies to the ping of the cluster's NATS micro service. */
async function servingHosts(
  bus: Bus,
  clock: Clock,
  cluster: string,
  expected: readonly string[],
): Promise<Set<string>> {
  const hosts = new Set<string>();
  const done = new AbortController();
  const onReply = ({ data }: Message) => {
    hosts.add((decode(data) as { metadata?: { host?: string } }).metadata?.host ?? '');
    if (expected.every((host) => hosts.has(host))) done.abort();
  };
  const ping = bus.channel(`$SRV.PING.troupe-${cluster}`, new Uint8Array(0), undefined, onReply, () =>
    done.abort(),
  );
  ping.send();
  await clock.sleep(PING_MS, done.signal);
  ping.close();
  return hosts;
}
