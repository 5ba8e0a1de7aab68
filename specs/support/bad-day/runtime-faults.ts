// Faults of containerd.
import { expectNewPodRuns } from './bystander.ts';
import type { BadDayNode } from './node.ts';

export function runtimeFaults(node: BadDayNode): void {
  test('a containerd that crashed is restarted', async () => {
    await node.cluster.kill('containerd');
    await expectNewPodRuns(node);
  });
}
