// Measures a pod's write throughput to a volume of each provisioner on a real node, compared with a plain directory on
// the same disk. Both overwrite an existing file, because the first write to a block can take several times as long.
import { join } from 'node:path';
import { runProgram } from '../actors/node/drivers/runtime/programs.ts';
import type { KubeObject } from '../schemas/object.ts';
import { type Figure, quantile } from './figures.ts';
import { deleteAllPods, openRealTestbed, type RealTestbed, realPod } from './real-testbed.ts';
import { terminateChild } from './testbed.ts';
import { claimOf, createStorageClass, PROVISIONERS, startDriver } from './volumes.ts';

const ROUNDS = 5;
const MEBIBYTES = 256;
const WITHIN = { withinMs: 120_000 };

const argsFor = (file: string) => [
  `if=/dev/zero`,
  `of=${file}`,
  'bs=1M',
  `count=${MEBIBYTES}`,
  'conv=fsync,notrunc',
];

/** `volume-…-writes`: throughput including fsync. Writes to the plain directory alternate with writes by pods. */
export async function volumeWrites(): Promise<Figure[]> {
  await using testbed = await openRealTestbed();
  const driver = startDriver(testbed);
  try {
    const figures: Figure[] = [];
    for (const provisioner of PROVISIONERS) {
      const name = await createStorageClass(testbed, provisioner);
      await testbed.client.create(claimOf(name, name, '512Mi'));
      const [ours, plain]: [number[], number[]] = [[], []];
      for (let index = 0; index <= ROUNDS; index += 1) {
        plain.push(await measureDirectWrite(testbed));
        ours.push(await measurePodWrite(testbed, name));
      }
      for (const rates of [plain, ours]) rates.shift();
      const [value, baseline] = [quantile(ours, 0.5), quantile(plain, 0.5)];
      figures.push({ name: `volume-${name}-writes`, value, unit: 'MB/s', baseline });
    }
    return figures;
  } finally {
    await terminateChild(driver);
  }
}

async function measureDirectWrite({ directory }: RealTestbed): Promise<number> {
  const file = join(directory, 'plain');
  const since = performance.now();
  const { exitCode, stderr } = await runProgram('dd', argsFor(file));
  const seconds = (performance.now() - since) / 1_000;
  if (exitCode !== 0) throw new Error(`dd failed: ${stderr}`);
  return rateIn(seconds);
}

/** The pod reads /proc/uptime before and after writing, so its startup and termination are not counted. */
async function measurePodWrite({ client }: RealTestbed, claimName: string): Promise<number> {
  const logUptime = 'cut -d " " -f 1 /proc/uptime >> /dev/termination-log';
  const script = `${logUptime}; dd ${argsFor('/data/file').join(' ')} && ${logUptime}`;
  const container = { command: ['sh', '-c', script], volumeMounts: [{ name: 'data', mountPath: '/data' }] };
  const { spec, ...pod } = realPod('writer', container);
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName } }];
  await client.create({ ...pod, spec: { ...spec, restartPolicy: 'Never', volumes } } as KubeObject);
  const { status } = await client.pod('writer').until((one) => one.status?.phase === 'Succeeded', WITHIN);
  await deleteAllPods(client);
  const message = status?.containerStatuses?.[0]?.state?.terminated?.message ?? '';
  const [startSeconds = 0, endSeconds = Number.NaN] = message.trim().split('\n').map(Number);
  return rateIn(endSeconds - startSeconds);
}

/** Megabytes per second. */
function rateIn(seconds: number): number {
  return (MEBIBYTES * 2 ** 20) / 1e6 / seconds;
}
