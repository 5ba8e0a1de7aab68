// The bridge and CNI configuration of a real node use the node's pod CIDR, also after it changes.
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { bridgeName, cniConfDir } from '../../drivers/network/cni.ts';
import { RealPodNetwork, removePodNetwork } from '../../drivers/network/real-network.ts';
import { runProgram } from '../../messaging/system/programs.ts';

test('after a pod CIDR change only the new range is used, and the bridge keeps its MAC address when a pod attaches', async () => {
  const directory = await mkdtemp('/tmp/troupe-network-');
  const bridge = bridgeName(directory);
  const network = new RealPodNetwork({ directory, bridge, cluster: 'spec', address: '192.0.2.1' });
  try {
    for (const part of [7, 8]) {
      await network.open(`10.251.${part}.0/24`);
      const { stdout } = await runProgram('ip', ['-j', '-4', 'address', 'show', 'dev', bridge]);
      const [{ addr_info: addresses }] = JSON.parse(stdout) as [{ addr_info: { local: string }[] }];
      expect(addresses.map(({ local }) => local)).toEqual([`10.251.${part}.1`]);
      const written = await readFile(join(cniConfDir(directory), '10-troupe.conflist'), 'utf8');
      expect(written.match(/10\.251\.\d+\.0\/24/g)).toEqual([`10.251.${part}.0/24`]);
    }
    const macFile = `/sys/class/net/${bridge}/address`;
    const before = await readFile(macFile, 'utf8');
    const vethArgs = ['type', 'veth', 'peer', 'name', 'troupe-mac-pod'];
    const pod = ['link', 'add', 'troupe-mac', 'address', '02:00:00:00:00:01', 'master', bridge, ...vethArgs];
    expect(await runProgram('ip', pod)).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await readFile(macFile, 'utf8')).toBe(before);
  } finally {
    await runProgram('ip', ['link', 'delete', 'troupe-mac']);
    await removePodNetwork({ directory, bridge });
    await rm(directory, { recursive: true, force: true });
  }
});
