// What the setup of a run tells while it waits.
import { ObjectIndex } from '../../../lab/engine/objects.ts';
import { settle } from '../../../lab/engine/run.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';

test.each([
  [10_000, []],
  [600_000, ['still waiting: Node n1 is not Ready']],
])('a reason that lasts %i ms gives the lines %j', async (withinMs, expected) => {
  const [clock, objects] = [new ManualClock(), new ObjectIndex()];
  objects.set({ key: 'n1', object: { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } } });
  const lines: string[] = [];
  await clock.until(settle({ clock, objects } as never, withinMs, undefined, (text) => lines.push(text)));
  expect(lines).toEqual(expected);
});
