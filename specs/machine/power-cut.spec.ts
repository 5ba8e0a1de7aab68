// A power cut during writes, soon after a cluster was created. The machine loses its page cache, and its disk loses
// what was not flushed. A second cluster without sync is the control, which shows that the cut does lose writes.
import { EmulatedCluster, eventually } from '../support/emulated-cluster.ts';
import { EMULATED_MS, type EmulatedMachine, startEmulatedMachine } from '../support/emulated-machine.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(EMULATED_MS);

const INSTALL_UNIT = 'troupe systemd-unit > /etc/systemd/system/troupe.service';
const WRITERS = 4;
const WRITES = 100;

let machine: EmulatedMachine;
let synced: EmulatedCluster;
let control: EmulatedCluster;
let web: { containerID: string };
const acknowledged = new Map<EmulatedCluster, string[]>();

beforeAll(async () => {
  machine = await startEmulatedMachine();
  synced = new EmulatedCluster(machine);
  control = new EmulatedCluster(machine, 'control', 6444);
  await control.up('--runtime simulated --no-sync-always');
  // From now on, the kernel writes only what a program syncs.
  await machine.run('sync; echo 0 > /proc/sys/vm/dirty_writeback_centisecs');
  await synced.up();
  await machine.run(`${INSTALL_UNIT}; systemctl enable troupe; sync /etc/systemd/system/troupe.service`);
  await synced.createWeb();
  web = await synced.running('web');
  await synced.exec('web', 'echo kept | busybox dd of=/data/file conv=fsync; busybox sync /data');
  await cutDuringWrites();
  await machine.boot();
}, 3 * EMULATED_MS);

afterAll(async () => {
  synced?.close();
  control?.close();
  await machine?.remove();
});

async function cutDuringWrites(): Promise<void> {
  let isOn = true;
  let count = 0;
  const write = async (cluster: EmulatedCluster) => {
    while (isOn) {
      const name = `write-${++count}`;
      await cluster.call('POST', 'configmaps', { metadata: { name }, data: { name } }).then(
        () => acknowledged.get(cluster)!.push(name),
        () => {},
      );
    }
  };
  const writers = [synced, control].flatMap((cluster) => {
    acknowledged.set(cluster, []);
    return Array.from({ length: WRITERS }, () => write(cluster));
  });
  try {
    const isEnough = () => [...acknowledged.values()].every(({ length }) => length >= WRITES);
    await until('both clusters acknowledge enough writes', () => isEnough() || undefined, EMULATED_MS);
    await machine.cutPower();
  } finally {
    isOn = false;
    await Promise.all(writers);
  }
}

async function lostWrites(cluster: EmulatedCluster): Promise<string[]> {
  const { items } = await eventually(() => cluster.call('GET', 'configmaps'));
  const stored = new Set(items.map((item: any) => item.data?.name));
  const written = acknowledged.get(cluster)!;
  const lost = written.filter((name) => !stored.has(name));
  process.stderr.write(
    `${cluster.directory}: ${lost.length} of ${written.length} acknowledged writes lost\n`,
  );
  return lost;
}

test('by default, the cluster starts by itself with its keys and every acknowledged write', async () => {
  expect(await lostWrites(synced)).toEqual([]);
});

test('its pod runs again, and serves the file that it had synced', async () => {
  await synced.running('web', web);
  const fetch = 'busybox timeout 20 busybox wget -qO- http://web.default.svc.cluster.local/file';
  expect(await synced.exec('web', fetch)).toBe('kept');
});

test('without sync, acknowledged writes are lost, and up reports the loss', async () => {
  const output = await control.up();
  expect(await lostWrites(control)).not.toEqual([]);
  expect(output).toContain('the store lost unsynced writes');
});
