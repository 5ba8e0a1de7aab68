// The only machine of a cluster loses power, and boots again.
import { boot, createMachine, expectSameNode, removeMachine, up } from '../support/rebooting-machine.ts';

jest.setTimeout(240_000);
afterAll(removeMachine);

test('after a power cut, the machine is the same node with the same pods', async () => {
  await createMachine();
  const booted = await boot();
  await booted.run(up());
  await expectSameNode(booted, 2);
});
