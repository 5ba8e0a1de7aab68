// In a large cluster, a pod without preferences scores only a sample of the nodes that fit.

import { podInfoOf } from '../../../../actors/pod/scheduling/parse-pod.ts';
import { rankNodes } from '../../../../actors/pod/scheduling/ranking.ts';
import { nodeObject, podObject, SchedulingFixture } from '../../../support/scheduling-fixture.ts';

const NAMES = Array.from({ length: 600 }, (_, index) => `n${index}`);
const largeCluster = () => new SchedulingFixture(...NAMES.map((name) => nodeObject(name)));

test('every node is filtered, about 100 are scored, and pods still spread over all of them', () => {
  const large = largeCluster();
  const used = new Set<string>();
  for (let index = 0; index < 500; index += 1) {
    const pod = podObject(`p${index}`);
    const { ranked, feasible } = rankNodes(podInfoOf(pod), large.table, 5);
    expect(feasible).toHaveLength(600);
    large.bind(pod, ranked[0]!.node.name);
    used.add(ranked[0]!.node.name);
  }
  expect(used.size).toBe(500);
  // 100 empty nodes are left, of which a sample holds about a sixth.
  const { ranked } = rankNodes(podInfoOf(podObject('last')), large.table, 99);
  expect(ranked.filter(({ node }) => !used.has(node.name)).length).toBeLessThan(40);
});

test('a preferred node is always found', () => {
  const large = largeCluster();
  for (const name of NAMES.slice(0, 20)) {
    const preference = { matchFields: [{ key: 'metadata.name', operator: 'In', values: [name] }] };
    const nodeAffinity = { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1, preference }] };
    const pod = podObject(name);
    const podInfo = podInfoOf({ ...pod, spec: { ...pod.spec!, affinity: { nodeAffinity } } });
    expect(rankNodes(podInfo, large.table, 5).ranked[0]!.node.name).toBe(name);
  }
});
