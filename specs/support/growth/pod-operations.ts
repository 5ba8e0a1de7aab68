// The growth spec's operations on one pod among others, on a simulated node. Each checks its result.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { packBytes } from '../../../client/copy/pack.ts';
import { importImage } from '../../../client/images/import.ts';
import { listKeptPods } from '../../../client/kept-logs.ts';
import type { SimulatedProgram } from '../../../drivers/simulated/runtime-program.ts';
import { digestOf, imageOf } from '../../../lab/registry/image.ts';
import { startSimulatedNode } from '../../../library/simulated-node.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { countedCluster } from '../counted-cluster.ts';
import { ociArchive } from '../image-archives.ts';
import { withoutTime } from '../without-time.ts';
import { range } from './application.ts';
import type { Counts } from './meter.ts';
import { prepareNatsOperations } from './nats-operations.ts';

export const POD_SIZES = { pods: 5, bytes: 200_000 };

/** A container with one file, which remembers the input of its last command. */
function containerWith(content: Buffer) {
  const container = { input: Buffer.alloc(0), log: ['started'], exec };
  function exec(command: readonly string[]) {
    const program: SimulatedProgram = async ({ input, write }) => {
      if (command[0] === 'cat') await write(content);
      else if (command.includes('-cf'))
        for await (const bytes of packBytes('file', content, 0o644)) await write(bytes);
      else if (command[0] !== 'test') {
        container.input = Buffer.alloc(0);
        for await (const bytes of input) container.input = Buffer.concat([container.input, bytes]);
      }
      return 0;
    };
    return { exitCode: 0, program };
  }
  return container;
}

function archiveOf(layer: Buffer) {
  const config = JSON.stringify({ architecture: 'amd64', rootfs: { diff_ids: [digestOf(layer)] } });
  return ociArchive(imageOf(gzipSync(layer), Buffer.from(config)), 'own:v1');
}

export async function measurePodOperations(sizes: typeof POD_SIZES) {
  const clock = new ManualClock();
  const content = randomBytes(sizes.bytes);
  const container = containerWith(content);
  const cluster = await clock.until(countedCluster(clock));
  const { client, world, take } = cluster;
  const images = { app: { run: container }, service: { run: {} } };
  await clock.until(
    startSimulatedNode({ world: world('n1'), cluster: 'dev', node: 'n1', shards: 64, images }),
  );
  const spec = { containers: [{ name: 'main', image: 'app' }] };
  for (const at of range(sizes.pods))
    await clock.until(client.resource('pods').create({ metadata: { name: `p${at}` }, spec }));
  await clock.until(client.resource('pods').create({ metadata: { name: 'deleted' }, spec }));
  await clock.advance(5_000);
  await clock.until(client.delete('pods', 'deleted'));
  const overNats = await clock.until(prepareNatsOperations(cluster));
  await clock.advance(30_000);

  const pod = client.pod('p0');
  const local = mkdtempSync(`${tmpdir()}/troupe-growth-`);
  const hasReceived = () => container.input.includes(content);
  const operations: Record<string, () => Promise<boolean>> = {
    run: () => pod.run(['wc'], { input: content }).then(hasReceived),
    writeFile: () => pod.writeFile('/file', content).then(hasReceived),
    'atomic writeFile': () => pod.writeFile('/file', content, { atomic: true }).then(hasReceived),
    async 'run with onStdout'() {
      let streamed = '';
      await pod.run(['cat'], { onStdout: (part) => (streamed += part), maxOutputBytes: 1 });
      return streamed === content.toString();
    },
    readFile: async () => content.equals(await pod.readFile('/file')),
    copyOut: () => pod.copyOut('/file', local).then(() => content.equals(readFileSync(`${local}/file`))),
    copyIn: () => pod.copyIn(`${local}/file`, '/').then(hasReceived),
    logs: async () => (await text(pod.logs({ waitForStart: true }))) === 'started\n',
    importImage: async () => (await importImage(client, await archiveOf(content), {}, false)).length === 1,
    'list kept logs': async () =>
      (await listKeptPods(client, 'default', { name: 'deleted' })).pods.length === 1,
  };
  const costs: Record<string, Counts> = {};
  try {
    for (const [name, operation] of Object.entries({ ...operations, ...overNats })) {
      container.input = Buffer.alloc(0);
      take();
      const result = name in overNats ? clock.until(operation()) : withoutTime(clock, operation());
      expect([name, await result]).toEqual([name, true]);
      const { messages, reads, messageBytes: bytes, writes } = take();
      costs[name] = { messages: messages + reads, bytes, writes };
    }
  } finally {
    rmSync(local, { recursive: true });
  }
  return costs;
}
