// A test network of one node, three pods and an external client. It has two implementations: network namespaces with
// real sockets, and the in-memory rules. Both report which peer responds to a request and which source IP it sees.
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { PacketRules } from '../../actors/node/ports/proxy.ts';
import { ipvsDeviceName } from '../../drivers/network/ipvs/device.ts';
import { IpvsPacketRules } from '../../drivers/network/ipvs/real-rules.ts';
import { RealPacketRules } from '../../drivers/network/nftables/real-rules.ts';
import type { Run } from '../../drivers/network/real-routes.ts';
import { MemoryPacketRules } from '../../drivers/proxy/memory-rules.ts';
import { ManualClock, seededRandom } from '../../messaging/memory/index.ts';
import { type ProgramResult, runProgram } from '../../messaging/system/programs.ts';

export const BRIDGE = 'troupe0123456ab';
export const OWN_POD_CIDR = '10.244.1.0/24';
export const ADDRESS = {
  p1: '10.244.1.2',
  p2: '10.244.1.3',
  p3: '10.244.1.4',
  node: '192.0.2.1',
  outside: '192.0.2.9',
} as const;
/** The node's second address, on the pod bridge. */
export const GATEWAY = '10.244.1.1';
export const PORT = 8080;
export type Peer = keyof typeof ADDRESS;

export interface PacketRequest {
  readonly from: Peer;
  readonly to: string;
  readonly port: number;
  readonly protocol?: 'tcp' | 'udp';
  readonly times?: number;
  /** If true, no response is expected and a short timeout applies. */
  readonly expectsNoResponse?: boolean;
  /** For UDP, requests with the same key use the same source port. */
  readonly socket?: string;
}

/** The peer that responded, and whether the client's source IP was preserved. */
export type PacketResult =
  | { readonly responder: Peer; readonly preservesSourceIP: boolean }
  | 'refused'
  | 'silent';

export interface PacketWorld {
  readonly rules: PacketRules;
  send(request: PacketRequest): Promise<PacketResult[]>;
  /** Flushes the packet filter, as another program might. */
  flush(): Promise<void>;
  close(): Promise<void>;
}

export function memoryWorld(): PacketWorld {
  const addresses = [ADDRESS.node, GATEWAY];
  const random = seededRandom(7);
  const rules = new MemoryPacketRules({
    clock: new ManualClock(),
    random,
    addresses,
    podNetwork: '10.244.0.0/16',
  });
  return {
    rules,
    send: async ({ from, to, port, protocol = 'tcp', times = 1 }) =>
      Array.from({ length: times }, (): PacketResult => {
        const verdict = rules.verdict({ from: ADDRESS[from], to, port, protocol });
        if (verdict === undefined || verdict === 'dropped') return 'silent';
        if (verdict === 'refused') return 'refused';
        const [responder] = Object.entries(ADDRESS).find(([, ip]) => ip === verdict.target.ip)!;
        return { responder: responder as Peer, preservesSourceIP: verdict.kept };
      }),
    flush: async () => rules.flush(),
    close: async () => {},
  };
}

const RESPONSE_TIMEOUT_MS = 20_000;
/** How long to wait for a response that must not arrive. */
const NO_RESPONSE_MS = 700;
let count = 0;

export interface NetnsPacketWorld extends PacketWorld {
  readonly run: Run;
  /** Runs a program in a peer's network namespace. */
  runAt(peer: Peer, program: string, args: readonly string[]): Promise<ProgramResult>;
  /** Like `runAt`, but returns the running process. */
  spawnAt(peer: Peer, program: string, args: readonly string[]): ChildProcess;
  /** The scripts that were passed to nft. */
  readonly written: string[];
}

/** The same network with IPVS rules, which few kernels support. Closing it leaves the underlying network open. */
export function ipvsWorld(world: NetnsPacketWorld): PacketWorld {
  const { run } = world;
  const flush = async () => {
    await world.flush();
    await run('ipvsadm', ['-C']);
    await run('ip', ['address', 'flush', 'dev', ipvsDeviceName(BRIDGE)]);
  };
  return {
    ...world,
    rules: new IpvsPacketRules({ bridge: BRIDGE, scheduler: 'rr', run }),
    flush,
    close: flush,
  };
}

/** Creates the namespaces, veth pairs and peer processes. Needs root, and does not change the machine's own network. */
export async function netnsPacketWorld(): Promise<NetnsPacketWorld> {
  count += 1;
  const namespaceName = (peer: string) => `troupe-pkt-${process.pid}-${count}-${peer}`;
  const runOrThrow = async (program: string, args: readonly string[], input?: string) => {
    const { exitCode, stderr } = await runProgram(program, args, input);
    if (exitCode !== 0) throw new Error(`${program} ${args.join(' ')}: ${stderr}`);
  };
  const inside = (peer: string, program: string, ...args: string[]) => [
    `--net=/run/netns/${namespaceName(peer)}`,
    program,
    ...args,
  ];
  const peers = Object.keys(ADDRESS) as Peer[];
  for (const peer of peers) await runOrThrow('ip', ['netns', 'add', namespaceName(peer)]);
  const pods = peers.filter((peer) => peer.startsWith('p'));
  const batch = (peer: string, lines: readonly string[]) =>
    runOrThrow('nsenter', inside(peer, 'ip', '-batch', '-'), `${lines.join('\n')}\n`);
  await batch('node', [
    'link set lo up',
    // Without a fixed MAC, the bridge takes a port's and changes it when that port leaves, so neighbours' ARP entries
    // go stale.
    `link add ${BRIDGE} address 02:00:00:00:00:01 type bridge`,
    `address add ${GATEWAY}/24 dev ${BRIDGE}`,
    `link set ${BRIDGE} up`,
    ...pods.flatMap((pod) => [
      `link add ${pod} type veth peer name eth0 netns ${namespaceName(pod)}`,
      `link set ${pod} master ${BRIDGE} up`,
      `link set ${pod} type bridge_slave hairpin on`,
    ]),
    `link add up0 type veth peer name eth0 netns ${namespaceName('outside')}`,
    `address add ${ADDRESS.node}/24 dev up0`,
    'link set up0 up',
    `route add default via ${ADDRESS.outside}`,
  ]);
  for (const pod of pods) {
    const address = `address add ${ADDRESS[pod]}/24 dev eth0`;
    await batch(pod, ['link set lo up', address, 'link set eth0 up', `route add default via ${GATEWAY}`]);
  }
  const routes = ['10.96.0.0/16', '10.244.0.0/16'].map((cidr) => `route add ${cidr} via ${ADDRESS.node}`);
  const address = `address add ${ADDRESS.outside}/24 dev eth0`;
  await batch('outside', ['link set lo up', address, 'link set eth0 up', ...routes]);
  // A new namespace can inherit ip_forward from the machine. A peer that forwards would send packets back to the node.
  for (const peer of peers) {
    const forwards = peer === 'node' ? '1\n' : '0\n';
    await runOrThrow('nsenter', inside(peer, 'tee', '/proc/sys/net/ipv4/ip_forward'), forwards);
  }
  // Otherwise the kernel limits ICMP rejections to one per second for each client, after a burst of six.
  await runOrThrow('nsenter', inside('node', 'tee', '/proc/sys/net/ipv4/icmp_ratelimit'), '0\n');
  const processes = new Map(
    await Promise.all(peers.map(async (peer) => [peer, await startPeer(peer)] as const)),
  );

  async function startPeer(peer: Peer): Promise<PeerProcess> {
    const script = join(import.meta.dirname, 'packet-peer.mjs');
    const peerProcess = new PeerProcess(
      spawn('nsenter', inside(peer, process.execPath, script, peer, String(PORT))),
    );
    await peerProcess.ready;
    return peerProcess;
  }

  const written: string[] = [];
  const run: Run = (program, args, input) => {
    if (input !== undefined) written.push(input);
    return runProgram('nsenter', inside('node', program, ...args), input);
  };
  const runAt = (peer: Peer, program: string, args: readonly string[]) =>
    runProgram('nsenter', inside(peer, program, ...args));
  return {
    rules: new RealPacketRules({ bridge: BRIDGE, run }),
    run,
    runAt,
    spawnAt: (peer, program, args) => spawn('nsenter', inside(peer, program, ...args)),
    written,
    async send({ from, expectsNoResponse, protocol = 'tcp', times = 1, ...request }) {
      const withinMs = expectsNoResponse ? NO_RESPONSE_MS : RESPONSE_TIMEOUT_MS;
      const answers = await processes.get(from)!.send({ ...request, protocol, times, withinMs });
      return answers.map((answer): PacketResult => {
        if (typeof answer === 'string') return answer as 'refused';
        return { responder: answer.name as Peer, preservesSourceIP: answer.from === ADDRESS[from] };
      });
    },
    flush: async () => void (await run('nft', ['flush', 'ruleset'])),
    async close() {
      await Promise.all([...processes.values()].map((peerProcess) => peerProcess.close()));
      for (const peer of peers) await runOrThrow('ip', ['netns', 'delete', namespaceName(peer)]);
    },
  };
}

type PeerResponse = { readonly name: string; readonly from: string } | string;

export class PeerProcess {
  readonly ready: Promise<unknown>;
  private readonly child: ChildProcess;
  private readonly waiting = new Map<number, (answers: PeerResponse[]) => void>();
  private readonly exited: Promise<void>;
  private lastRequestId = 0;

  constructor(child: ChildProcess) {
    this.child = child;
    this.exited = new Promise((resolve) => child.once('exit', () => resolve()));
    this.ready = new Promise<PeerResponse[]>((resolve, reject) => {
      this.waiting.set(0, resolve);
      child.once('exit', (code) => reject(new Error(`a peer exited with ${code}`)));
    });
    child.stderr!.pipe(process.stderr);
    createInterface({ input: child.stdout! }).on('line', (line) => {
      const { id, answers } = JSON.parse(line) as { id: number; answers: PeerResponse[] };
      this.waiting.get(id)?.(answers);
      this.waiting.delete(id);
    });
  }

  send(request: object): Promise<PeerResponse[]> {
    this.lastRequestId += 1;
    const id = this.lastRequestId;
    return new Promise((resolve) => {
      this.waiting.set(id, resolve);
      this.child.stdin!.write(`${JSON.stringify({ ...request, id })}\n`);
    });
  }

  async close(): Promise<void> {
    this.child.stdin!.end();
    await this.exited;
  }
}
