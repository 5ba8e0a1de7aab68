// `--node-ip` must be an address of the machine, and becomes the address that the node reports.

import { parseNodeFlags } from '../../../cli/up/node-flags.ts';
import { parseSettings } from '../../../cli/up/settings.ts';
import { readComputerInfo } from '../../../drivers/computer/real-computer.ts';

test('accepts an address of the machine, and saves it in the settings of a joining node', async () => {
  const { address: nodeIp } = await readComputerInfo();
  expect(parseNodeFlags({ nodeIp }, 'up').nodeIp).toBe(nodeIp);
  expect(parseSettings({ nodeIp }, 'node', 'containerd')).toMatchObject({ nodeIp });
  expect(await readComputerInfo(nodeIp)).toMatchObject({ address: nodeIp });
  expect(parseNodeFlags({}, 'up').nodeIp).toBeUndefined();
});

test.each(['203.0.113.9', '127.0.0.1', 'n1', ''])(
  "rejects %j and lists the machine's addresses",
  async (nodeIp) => {
    const { address } = await readComputerInfo();
    const reason = "not found in the host's network interfaces: it has ";
    const errorPattern = (before: string) =>
      new RegExp(`^${before} ${reason}.*\\b${address.replaceAll('.', '\\.')}\\b`);
    expect(() => parseNodeFlags({ nodeIp }, 'up').nodeIp).toThrow(
      errorPattern(`invalid argument "${nodeIp}" for "--node-ip" flag:`),
    );
    // The address may have been removed since the flag was checked.
    await expect(readComputerInfo(nodeIp)).rejects.toMatchObject({
      code: 'SETUP',
      message: expect.stringMatching(errorPattern(`node IP: "${nodeIp}"`)),
    });
  },
);
