// A cluster on the manual clock whose simulated nodes share their snapshot repositories. It runs the StatefulSet `db`.

import { snapshotFamilies } from '../../actors/volume/claim/snapshot-metrics.ts';
import type { Io } from '../../cli/io.ts';
import { run } from '../../cli/run.ts';
import { shareRepositories } from '../../drivers/storage/memory-snapshots.ts';
import { type SimulatedNode, startSimulatedNode } from '../../library/simulated-node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { PROVISIONER } from './fake-storage.ts';
import { claim, StorageWorld, snapshot, snapshotClass, storageClass } from './storage-world.ts';

export const CLAIM = 'data-db-0';
export const PARAMETERS = { repository: '/backups', secret: 'default/restic' };
export const SECRET = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 'restic' },
  stringData: { RESTIC_PASSWORD: 'p' },
} as KubeObject;
const WHOLE_DISK = [{ containerPath: '/', hostPath: '' }];

export class SnapshotWorld extends StorageWorld {
  readonly nodes = new Map<string, SimulatedNode>();
  firstHost!: Awaited<ReturnType<StorageWorld['host']>>;

  /** The pod and its volume are on `n1`. */
  async open(annotations: object = {}): Promise<this> {
    this.firstHost = await this.host('h1');
    await this.startNode('n1');
    await this.create(SECRET);
    await this.create(storageClass('local', { volumeBindingMode: 'WaitForFirstConsumer' }, true));
    await this.create(snapshotClass('offsite', { driver: PROVISIONER, parameters: PARAMETERS }, true));
    const labels = { app: 'db' };
    const containers = [{ name: 'main', image: 'db', volumeMounts: [{ name: 'data', mountPath: '/data' }] }];
    const spec = {
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers } },
      volumeClaimTemplates: [{ metadata: { name: 'data', annotations }, spec: claim('data', '1Gi').spec }],
    };
    await this.create({ apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'db' }, spec });
    await this.advanceSeconds(3);
    return this;
  }

  /** A node that has run before keeps its disk. */
  async startNode(node: string): Promise<void> {
    const options = {
      world: this.of(node),
      cluster: this.cluster,
      node,
      shards: 64,
      machine: this.nodes.get(node)?.machine,
    };
    const started = await this.clock.until(startSimulatedNode(options));
    shareRepositories(started.machine.volumes.tree, this);
    this.nodes.set(node, started);
    await this.clock.until(started.agent.ready);
  }

  async loseNode(node: string): Promise<void> {
    await this.clock.until(this.nodes.get(node)!.agent.stop({ leavePods: true }));
    await this.advanceSeconds(55);
  }

  async write(text: string): Promise<void> {
    const { volumes, path } = await this.file();
    volumes.write(WHOLE_DISK, path, text);
  }

  /** The pod's phase and node, and the text in its volume. */
  async database(): Promise<string> {
    const { pod, volumes, path } = await this.file();
    return `${pod.status.phase} on ${pod.spec.nodeName}: ${volumes.read(WHOLE_DISK, path)}`;
  }

  async save(name: string): Promise<void> {
    await this.write(name);
    await this.create(snapshot(name, CLAIM));
    await this.advanceSeconds(1);
  }

  /** The values of the gauges with this prefix, by the rest of their names. */
  gauges(prefix = 'troupe_volume_snapshot_'): Record<string, number> {
    const families = snapshotFamilies(this.firstHost.kernel).filter(({ name }) => name.startsWith(prefix));
    return Object.fromEntries(
      families.map(({ name, values }) => [name.replace(prefix, ''), values[0]!.value]),
    );
  }

  /** Runs a command, which has a terminal if there is an `answer`. */
  async troupe(
    line: string,
    answer?: () => string | Promise<string>,
  ): Promise<{ code: number; text: string }> {
    let text = '';
    const output = { isTty: !!answer, write: (chunk: string) => (text += chunk), drained: async () => {} };
    const stdin = {
      isTty: !!answer,
      async *read() {
        yield Buffer.from(await answer!());
      },
    };
    const env = { TROUPE_SERVER: 'nats://memory' };
    const io = {
      stdin,
      stdout: output,
      stderr: output,
      env,
      signal: new AbortController().signal,
    } as unknown as Io;
    const connect = async () => ({
      client: this.api,
      bus: this.network.bus('cli'),
      store: this.of('cli').store,
      close: async () => {},
    });
    const code = await this.clock.until(
      run(line.split(' '), { io, clock: this.clock, version: '0', connect }),
    );
    return { code, text };
  }

  private async file() {
    const pod = await this.read('pods', 'db-0');
    const { spec } = await this.volume((await this.claim(CLAIM)).spec!.volumeName!);
    return {
      pod,
      volumes: this.nodes.get(pod.spec.nodeName)!.machine.volumes,
      path: `${spec!.local!.path}/rows`,
    };
  }
}
