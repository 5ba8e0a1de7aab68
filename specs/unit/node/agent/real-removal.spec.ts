import type { PodCheckpoint } from '../../../../actors/node/agent/pod/checkpoint.ts';
import { gracePeriodLookup } from '../../../../actors/node/agent/real/real-removal.ts';

test("caps pods' grace periods at five seconds when their node is removed", () => {
  const checkpoints = [1, 60, undefined].map((terminationGracePeriodSeconds, number) => {
    return { pod: { metadata: { uid: `u${number}` }, spec: { terminationGracePeriodSeconds } } };
  });
  const graceOf = gracePeriodLookup(checkpoints as unknown as PodCheckpoint[]);
  expect(['u0', 'u1', 'u2', 'u3', undefined].map(graceOf)).toEqual([1, 5, 5, 5, 5]);
});
