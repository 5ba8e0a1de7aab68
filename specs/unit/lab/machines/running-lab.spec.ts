// What the lab of `startLab` tells a test, on a world without machines.
import { JobWatch } from '../../../../lab/engine/jobs.ts';
import { ObjectIndex } from '../../../../lab/engine/objects.ts';
import { RunningLab } from '../../../../lab/machines/testing/running-lab.ts';
import { parseScenario } from '../../../../lab/scenarios/parse.ts';
import { ManualClock } from '../../../../messaging/memory/index.ts';

function objectOf(kind: string, name: string, ...conditions: string[]) {
  const metadata = { namespace: 'default', name, uid: name };
  const status = { conditions: conditions.map((type) => ({ type, status: 'True', reason: 'Reason' })) };
  return { apiVersion: 'v1', kind, metadata, spec: { containers: [] }, status };
}

/** The manifests have the Jobs `a` and `b`. */
function start() {
  const clock = new ManualClock();
  const objects = new ObjectIndex();
  const emitWarning = jest.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const lab = new RunningLab({
    plan: { machines: [] },
    world: { clock, objects, hosts: ['h1'], containers: () => [], onChange: () => () => {} },
    evidence: { markStart() {}, redactor: () => String },
    jobs: new JobWatch(objects, [objectOf('Job', 'a'), objectOf('Job', 'b')]),
    scenario: parseScenario({ cluster: { nodes: 2 }, duration: '1h', invariants: [] }, 'test'),
    options: {},
    warnings: [],
    async remove() {},
  } as never);
  const set = (kind: string, name: string, ...conditions: string[]) =>
    objects.set({ key: name, object: objectOf(kind, name, ...conditions) });
  return { clock, objects, lab, set, warnings: () => emitWarning.mock.calls.map(([text]) => text) };
}

afterEach(() => jest.restoreAllMocks());

test('a Job that is deleted before it has finished gives a warning', async () => {
  const { objects, lab, set, warnings } = start();
  set('Job', 'a');
  set('Job', 'b');
  set('Job', 'b', 'Complete');
  for (const name of ['a', 'b']) objects.delete(name);
  await lab.stop();
  expect(warnings()).toEqual(['Job default/a did not finish, so its result is unknown']);
});

test('stop rejects with the first failure, and warns of the others', async () => {
  const { lab, set, warnings } = start();
  for (const name of ['a', 'b']) set('Job', name, 'Failed');
  await expect(lab.stop()).rejects.toThrow('Job default/a failed');
  expect(warnings()).toEqual(['Job default/b failed: Reason']);
});

test('a test that expects a check to fail still learns that a Job has failed', async () => {
  const { clock, lab, set, warnings } = start();
  const writes = lab.writes({ add: async () => {}, read: () => [] });
  await clock.until(writes.acknowledged(1));
  await expect(clock.until(writes.check())).rejects.toThrow('lost');
  set('Job', 'a', 'Failed');
  await lab.stop();
  expect(warnings()).toContain('Job default/a failed: Reason');
});

test.each<[object, RegExp]>([
  [{ type: 'power-cut' }, /supported values: "node-kill", (?!.*("settle"|"pod-outage"))/],
  [{ type: 'node-kill', target: 'db-0' }, /For a pod, write \{kind: Pod, name: db-0\}/],
  [{ type: 'pod-pause', target: 'db' }, /select nothing among Pod default\/db-0$/],
])('the error for the fault %j says what would work', async (fault, message) => {
  const { clock, lab, set } = start();
  set('Pod', 'db-0');
  await expect(clock.until(lab.inject(fault as never))).rejects.toThrow(message);
  await lab.stop();
});
