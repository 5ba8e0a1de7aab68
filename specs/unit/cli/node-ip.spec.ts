// `--node-ip` must be an address of the machine, and becomes the address that the node reports.
import { machineFacts } from '../../../actors/node/agent/real/real-machine.ts';
import { nodeIpOf } from '../../../cli/up/node-flags.ts';
import { settingsOf } from '../../../cli/up/settings.ts';

test("accepts an address of the machine, and saves it in the settings of a joining node", async () => {
  const { address: nodeIp } = await machineFacts();
  expect(nodeIpOf({ nodeIp }, 'up')).toBe(nodeIp);
  expect(settingsOf({ nodeIp }, 'node', 'containerd')).toMatchObject({ nodeIp });
  expect(await machineFacts(nodeIp)).toMatchObject({ address: nodeIp });
  expect(nodeIpOf({}, 'up')).toBeUndefined();
});

test.each(['203.0.113.9', '127.0.0.1', 'n1', ''])("rejects %j and lists the machine's addresses", async (nodeIp) => {
  const { address } = await machineFacts();
  const why = "not found in the host's network interfaces: it has ";
  const said = (before: string) => new RegExp(`^${before} ${why}.*\\b${address.replaceAll('.', '\\.')}\\b`);
  expect(() => nodeIpOf({ nodeIp }, 'up')).toThrow(
    said(`invalid argument "${nodeIp}" for "--node-ip" flag:`),
  );
  // The address may have been removed since the flag was checked.
  await expect(machineFacts(nodeIp)).rejects.toMatchObject({
    code: 'SETUP',
    message: expect.stringMatching(said(`node IP: "${nodeIp}"`)),
  });
});
