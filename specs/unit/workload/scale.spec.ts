// The `scale` verb on a host that may be stale.

import { scale } from '../../../actors/resources/api/scale.ts';
import type { Host } from '../../../actors/resources/index.ts';

test('a host that was disconnected refuses a queued scale request, which may be outdated', async () => {
  const routed: unknown[] = [];
  const router = { ask: async (id: unknown) => void routed.push(id) };
  const host = { name: 'h1', hasRecentHeartbeat: false, router, registry: new Map() } as unknown as Host;
  const id = { plural: 'deployments', namespace: 'default', name: 'web' };
  const late = scale(id, { spec: { replicas: 9 } }, host, { id: 'late' });
  await expect(late).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  expect(routed).toEqual([]);
});
