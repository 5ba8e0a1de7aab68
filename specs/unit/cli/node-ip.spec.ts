// The address that a node is given where it is started: one that its machine has, and what the node says that it has.
import { machineFacts } from '../../../actors/node/agent/real/real-machine.ts';
import { nodeIpOf } from '../../../cli/up/node-flags.ts';
import { settingsOf } from '../../../cli/up/settings.ts';

test('an address of the machine is taken, and kept by one that joins', async () => {
  const { address: nodeIp } = await machineFacts();
  expect(nodeIpOf({ nodeIp }, 'up')).toBe(nodeIp);
  expect(settingsOf({ nodeIp }, 'node', 'containerd')).toMatchObject({ nodeIp });
  expect(await machineFacts(nodeIp)).toMatchObject({ address: nodeIp });
  expect(nodeIpOf({}, 'up')).toBeUndefined();
});

test.each(['203.0.113.9', '127.0.0.1', 'n1', ''])('%j is refused, with what there is', async (nodeIp) => {
  const { address } = await machineFacts();
  const why = "not found in the host's network interfaces: it has ";
  const said = (before: string) => new RegExp(`^${before} ${why}.*\\b${address.replaceAll('.', '\\.')}\\b`);
  expect(() => nodeIpOf({ nodeIp }, 'up')).toThrow(
    said(`invalid argument "${nodeIp}" for "--node-ip" flag:`),
  );
  // It may have gone since.
  await expect(machineFacts(nodeIp)).rejects.toMatchObject({
    code: 'SETUP',
    message: expect.stringMatching(said(`node IP: "${nodeIp}"`)),
  });
});
