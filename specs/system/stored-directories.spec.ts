// A real node starts in the state directory of each release that has an archive, and restores its backup.
import { bytesOf } from '../../schemas/quantity.ts';
import type { IsolatedMachine } from '../support/isolated-machine.ts';
import {
  askStream,
  homeOf,
  RELEASED_STATES,
  startStateMachine,
  unpackState,
} from '../support/released-states/states.ts';

jest.setTimeout(300_000);

let machine: IsolatedMachine;
beforeAll(async () => {
  machine = await startStateMachine();
});
afterAll(() => machine?.remove());

const read = async (file: string): Promise<any> => JSON.parse(await machine.run(`cat ${file}`));

/** Each object is the one that the release listed, and the pod that had ended has not written its line again. */
async function expectContents(version: string): Promise<void> {
  const client = `troupe --context-file ${homeOf(version)}/dev/context.json`;
  expect(await machine.eventually(`${client} exec deploy/db -- cat /data/note`)).toBe('written');
  for (const kind of ['secrets', 'services', 'pvc', 'pv', 'deployments', 'pods']) {
    const { items } = await read(`${homeOf(version)}/objects/${kind}.json`);
    expect(items).not.toEqual([]);
    expect(JSON.parse(await machine.run(`${client} get ${kind} -o json`)).items).toMatchObject(
      items.map(({ metadata: { name, uid }, spec, data, status }: any) => ({
        metadata: { name, uid },
        ...(spec ? { spec } : { data }),
        ...(status?.phase && { status: { phase: status.phase } }),
      })),
    );
  }
}

test.each(RELEASED_STATES)('the directory and the backup of %s open whole', async (version) => {
  const minor = Number(version.split('.')[1]);
  const directory = await unpackState(machine, version);
  const troupe = (command: string) => machine.run(`troupe ${command} --directory ${directory}`);
  const client = (command: string) =>
    machine.run(`troupe --context-file ${directory}/context.json ${command}`);
  const messages = async () =>
    (await askStream(machine, 'troupe', directory, ['$JS.API.STREAM.INFO.ORDERS'])).state?.messages;
  const { bridge, cgroupRoot, registryMirrors, backups } = await read(`${directory}/up.json`);
  try {
    // The schedule may rotate the original.
    if (backups) await machine.run(`cp ${backups.directory}/*.backup kept`);
    await troupe('up --detach --wait 200s');
    await expectContents(version);
    expect(await read(`${directory}/up.json`)).toMatchObject({
      node: 'n1',
      bridge,
      cgroupRoot,
      registryMirrors,
      limits: { podProcesses: 500 },
      ...(backups && { backups }),
    });
    // A node keeps the defaults of its first start. Until 0.8, it did not store them.
    const { capacity, allocatable, nodeInfo } = JSON.parse(await client('get node n1 -o json')).status;
    const share = bytesOf(allocatable['ephemeral-storage']) / bytesOf(capacity['ephemeral-storage']);
    expect(Math.round(100 * share)).toBe(minor <= 8 ? 90 : 95);
    expect(nodeInfo.kubeProxyVersion).toMatch(minor <= 8 ? /^(ip_vs|nftables) \(/ : /^nftables$/);
    const config = await machine.run(`cat ${directory}/node/containerd/config.toml`);
    expect(config).toMatch(/snapshotter = .overlayfs/);
    expect(config.includes('enable_unprivileged_ports = true')).toBe(minor > 8);
    // 0.1 had no streams and no backups.
    if (minor === 1) return;
    expect(await messages()).toBe(3);

    await client('delete secret db');
    await troupe('stop');
    await troupe('restore kept --yes');
    await troupe('up --detach --wait 200s');
    await expectContents(version);
    // The backups of 0.4 have no streams.
    if (minor > 4) expect(await messages()).toBe(3);
  } finally {
    await troupe('down --yes --volumes --grace-period 0');
    // `down` knows every file that the release wrote.
    expect(await machine.run(`find ${homeOf(version)} -path '${directory}*'`)).toBe('');
  }
});

test('a node of 0.8.0 on overlayfs gets the native snapshotter', async () => {
  const home = homeOf('0.8.0');
  await machine.run(
    `mkdir -p l u w ${home}; mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay ${home}`,
  );
  const directory = await unpackState(machine, '0.8.0');
  try {
    expect(await machine.run(`troupe up --detach --wait 200s --directory ${directory} 2>&1`)).toMatch(
      /native snapshotter/,
    );
    await expectContents('0.8.0');
  } finally {
    await machine.run(`troupe down --yes --volumes --grace-period 0 --directory ${directory}`);
  }
});
