// One pod's trouble stays its own. Each test causes a fault on a real node, while a bystander must keep serving,
// resolving and passing its probes. Each group of faults is a file in specs/support/bad-day. To run one group on one
// version: `npx jest specs/system/node-bad-day -t 'containerd 2 runtime'`.
import { startBystander, watchBystander } from '../support/bad-day/bystander.ts';
import { fileFaults } from '../support/bad-day/file-faults.ts';
import { BadDayNode } from '../support/bad-day/node.ts';
import { pullFaults } from '../support/bad-day/pull-faults.ts';
import { runtimeFaults } from '../support/bad-day/runtime-faults.ts';
import { streamFaults } from '../support/bad-day/stream-faults.ts';

jest.setTimeout(300_000);

describe.each([1, 2])('containerd %i', (major) => {
  const node = new BadDayNode();
  let expectUndisturbed: (() => Promise<void>) | undefined;

  beforeAll(async () => {
    await node.start(major);
    const { status } = await node.cluster.client.resource('nodes').ref('n1').get();
    expect(status).toMatchObject({
      nodeInfo: { containerRuntimeVersion: expect.stringMatching(`//v?${major}\\.`) },
    });
    await startBystander(node);
  });
  beforeEach(async () => {
    expectUndisturbed = await watchBystander(node);
  });
  afterEach(() => expectUndisturbed?.());
  afterAll(async () => {
    expect(await node.remove()).toEqual([]);
  });

  describe('pulls', () => pullFaults(node));
  describe('files', () => fileFaults(node));
  describe('streams', () => streamFaults(node));
  describe('runtime', () => runtimeFaults(node));
});
