// A host, simulated nodes and the command line in virtual time, for the specs of logs that outlast their pod.
import { startHost } from '../../actors/host.ts';
import { type Agent, type AgentOptions, startAgent } from '../../actors/node/agent/agent.ts';
import type { Io } from '../../cli/io.ts';
import { run } from '../../cli/run.ts';
import { clientOf } from '../../client/index.ts';
import type { SimulatedImage } from '../../drivers/simulated/runtime-images.ts';
import {
  createSimulatedComputer,
  type SimulatedNodeOptions,
  simulatedDrivers,
} from '../../library/simulated-node.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../messaging/memory/index.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { preciseTimestamp } from '../../schemas/time.ts';

const IMAGES: Record<string, SimulatedImage> = {
  v1: { run: { log: ['v1 started'] } },
  v2: { run: { log: ['v2 started'] } },
  done: { run: { log: ['done'], exitAfterMs: 1_000 } },
  failing: { run: { log: ['no such table'], exitAfterMs: 1_000, exitCode: 3 } },
};

export const templateOf = (image: string, spec: object = {}) => ({
  metadata: { labels: { app: 'web' } },
  spec: { containers: [{ name: 'main', image }], ...spec },
});

export const podOf = (name: string, image = 'v1', spec: object = {}, namespace = 'default') => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace },
  spec: templateOf(image, spec).spec,
});

export const workloadOf = (kind: string, image: string, replicas = 1) => ({
  apiVersion: 'apps/v1',
  kind,
  metadata: { name: 'web' },
  spec: { replicas, selector: { matchLabels: { app: 'web' } }, template: templateOf(image) },
});

export const jobOf = (name: string, image: string, spec: object = {}, pod: object = {}) => ({
  apiVersion: 'batch/v1',
  kind: 'Job',
  metadata: { name },
  spec: { backoffLimit: 1, template: templateOf(image, { restartPolicy: 'OnFailure', ...pod }), ...spec },
});

export const cronJobOf = (name: string, image: string, spec: object = {}) => ({
  apiVersion: 'batch/v1',
  kind: 'CronJob',
  metadata: { name },
  spec: { schedule: '* * * * *', jobTemplate: { spec: jobOf(name, image).spec }, ...spec },
});

export interface LogClusterOptions {
  readonly nodes?: number;
  readonly images?: Record<string, SimulatedImage>;
  readonly latencyMs?: SimulatedNodeOptions['latencyMs'];
  readonly agent?: Partial<AgentOptions>;
}

export async function logCluster({
  nodes = 1,
  images,
  latencyMs,
  agent: agentOptions,
}: LogClusterOptions = {}) {
  const clock = new ManualClock();
  const random = seededRandom('logs');
  const faults = {
    dropped: undefined as RegExp | undefined,
    /** The watches that a command may not open. */
    forbidden: undefined as RegExp | undefined,
    subjects: [] as string[],
  };
  const network = memoryNetwork({
    clock,
    random,
    faults: {
      onMessage(_from, _to, subject) {
        faults.subjects.push(subject);
        return faults.dropped?.test(subject) ? 'drop' : 'deliver';
      },
    },
  });
  let buses = 0;
  const world = (name: string) => {
    const own = `${name}-${++buses}`;
    return {
      clock,
      random: random.fork(own),
      trace: silentTrace,
      bus: network.bus(own),
      store: network.store(own),
    };
  };
  const host = await clock.until(startHost({ world: world('host'), cluster: 'dev', name: 'h1' }));
  const client = clientOf({ ...world('spec'), cluster: 'dev' });
  const names = Array.from({ length: nodes }, (_, index) => `n${index + 1}`);
  const computers = new Map(
    names.map((node) => [
      node,
      createSimulatedComputer({ world: world(node), node, latencyMs, images: { ...IMAGES, ...images } }),
    ]),
  );
  const agents = new Map<string, Agent>();
  const startNode = async (node = 'n1') => {
    const own = { world: world(node), node };
    const drivers = simulatedDrivers({ ...own, machine: computers.get(node) });
    const agent = await startAgent({ ...drivers, ...own, cluster: 'dev', shards: 64, ...agentOptions });
    agents.set(node, agent);
    await clock.until(agent.ready);
  };
  const stopNode = (node = 'n1') => clock.until(agents.get(node)!.stop({ leavePods: true }));
  for (const node of names) await startNode(node);

  /** Starts a command, whose output so far is in `out` and `err`. */
  const spawn = (line: string) => {
    const stopping = new AbortController();
    const text = { out: '', err: '' };
    const output = (name: 'out' | 'err') => ({
      isTty: false,
      write(chunk: string | Uint8Array) {
        text[name] += Buffer.from(chunk).toString();
      },
      drained: async () => {},
    });
    const env = { TROUPE_SERVER: 'nats://memory' };
    const io = {
      stdout: output('out'),
      stderr: output('err'),
      env,
      signal: stopping.signal,
      utcOffsetMinutes: () => 0,
    };
    const connect = async (_context: unknown, options: object) => {
      const own = world('cli');
      const stream = own.bus.stream.bind(own.bus);
      own.bus.stream = (subject, ...rest) => {
        if (faults.forbidden?.test(subject)) throw new TroupeError('FORBIDDEN', `${subject} is forbidden`);
        return stream(subject, ...rest);
      };
      const connected = clientOf({ ...own, ...options, cluster: 'dev' });
      return { client: connected, bus: own.bus, close: () => connected.close() };
    };
    const exit = run(line.split(' '), { io: io as unknown as Io, clock, version: '9.9.9', connect });
    const ended = () => clock.until(exit).then((code) => ({ code, ...text }));
    const stop = () => {
      stopping.abort();
      return ended();
    };
    return Object.assign(text, { ended, stop });
  };

  return {
    clock,
    host,
    client,
    faults,
    world,
    startNode,
    stopNode,
    spawn,
    troupe: (line: string) =>
      spawn(line)
        .ended()
        .then(({ code, out, err }) => ({ code, out, err })),
    files: (node = 'n1') => computers.get(node)!.files,
    /** The number of pods whose logs the node has on its disk. */
    keptCount: async (node = 'n1') =>
      new Set((await computers.get(node)!.files.list('kept-logs')).map((name) => name.replace('.json', '')))
        .size,
    async apply(objects: object, thenMs = 5_000) {
      await clock.until(client.apply(objects as never));
      await clock.advance(thenMs);
    },
    async remove(plural: string, name: string, options: object = {}, thenMs = 5_000) {
      await clock.until(client.delete(plural, name, options));
      await clock.advance(thenMs);
    },
    pods: async () => (await clock.until(client.resource('pods').list())).items,
    /** Has each running container print the lines that `linesOf` returns for its pod's `NAME/UID`. */
    async print(linesOf: (pod: string) => string[]) {
      for (const { runtime, files } of computers.values()) {
        for (const { id, state, labels } of await clock.until(runtime.listContainers())) {
          if (state !== 'running') continue;
          const { logPath } = await clock.until(runtime.containerStatus(id));
          for (const line of linesOf(
            `${labels['io.kubernetes.pod.name']}/${labels['io.kubernetes.pod.uid']}`,
          ))
            files.append(logPath, `${preciseTimestamp(clock.now())} stdout F ${line}\n`);
        }
      }
    },
    async [Symbol.asyncDispose]() {
      for (const node of names) await stopNode(node);
      await clock.until(Promise.all([client.close(), host.stop()]));
    },
  };
}
