// Pods that come and go leave nothing in the agent or its in-memory drivers.
import { getEventListeners } from 'node:events';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

/** Counts the entries and abort listeners that the fields of `root` lead to, by field name. It misses closures. */
function entriesByField(root: object): Record<string, number> {
  const counts: Record<string, number> = {};
  const found = new Map([[root, 'root']]);
  for (const [value, field] of found) {
    const items = itemsOf(value)?.map((item) => [field, item] as const);
    const entries = items ?? Object.entries(value);
    counts[field] = (counts[field] ?? 0) + entries.length;
    for (const [name, child] of entries)
      if (child && typeof child === 'object' && !found.has(child)) found.set(child, name);
  }
  return counts;
}

function itemsOf(value: object): unknown[] | undefined {
  if (value instanceof AbortSignal) return getEventListeners(value, 'abort');
  if (ArrayBuffer.isView(value)) return [];
  return value instanceof Map || value instanceof Set || Array.isArray(value)
    ? [...value.values()]
    : undefined;
}

test('no collection, timer or listener of the agent grows with the pods that it has run', async () => {
  const { clock, host, start } = agentFixture();
  const agent = await start({ limits: { tombstones: 2 } });
  await clock.until(agent.ready);
  const container = {
    volumeMounts: [{ name: 'work', mountPath: '/work' }],
    readinessProbe: { exec: { command: ['true'] } },
    resources: { limits: { 'ephemeral-storage': '100Mi' } },
  };
  const churn = async (...names: string[]) => {
    for (const name of names) {
      const pod = aPod(name, container, { volumes: [{ name: 'work', emptyDir: { sizeLimit: '1Mi' } }] });
      await clock.until(host.run(pod));
      await clock.advance(15_000);
      expect(host.lastReportOf(name).status.phase).toBe('Running');
      await clock.until(host.stop(pod));
    }
    await clock.advance(75_000);
    return { ...entriesByField(agent), pendingTimers: clock.armed };
  };
  const before = await churn('a', 'b', 'c');
  expect(before).toHaveProperty('fences');
  expect(await churn('d', 'e', 'f')).toEqual(before);
  await agent.stop({ leavePods: true });
});
