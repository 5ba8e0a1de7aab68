// The lab of `startLab` on a world without machines, with a manual clock. A fault hits each target that it selects.
import { JobWatch } from '../../lab/engine/jobs.ts';
import { ObjectIndex } from '../../lab/engine/objects.ts';
import type { RunProblem, RunResult } from '../../lab/engine/result.ts';
import type { Injection } from '../../lab/engine/world.ts';
import { RunningLab } from '../../lab/machines/testing/running-lab.ts';
import type { LabOptions } from '../../lab/machines/testing/types.ts';
import { redacted, redactorOf } from '../../lab/reports/redaction.ts';
import { parseScenario } from '../../lab/scenarios/parse.ts';
import { ManualClock } from '../../messaging/memory/index.ts';

const SECRETS = [
  { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'db' }, data: { password: btoa('hunter22') } },
];

export function objectOf(kind: string, name: string, ...conditions: string[]) {
  const metadata = { namespace: 'default', name, uid: name };
  const status = { conditions: conditions.map((type) => ({ type, status: 'True', reason: 'Reason' })) };
  return { apiVersion: 'v1', kind, metadata, spec: { containers: [] }, status };
}

/** The manifests have the Jobs `a` and `b`, and a Secret with the value `hunter22`. Restore the mocks afterwards. */
export function machinelessLab(options: LabOptions = {}, exits: RunProblem[] = [], logLines: number[] = []) {
  const clock = new ManualClock();
  const objects = new ObjectIndex();
  const emitWarning = jest.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const faults = { inForce: 0, healed: 0 };
  async function inject(_: unknown, { target, hit }: Injection) {
    await clock.sleep(50);
    hit(target!.name);
    faults.inForce += 1;
    return () => {
      faults.inForce -= 1;
      faults.healed += 1;
    };
  }
  const lab = new RunningLab({
    plan: { name: 'test', machines: [] },
    world: {
      clock,
      objects,
      inject,
      client: {},
      hosts: ['h1'],
      containers: () => [],
      onChange: () => () => {},
      exits: { describe: () => exits },
    },
    evidence: {
      markStart() {},
      redactor: () => redactorOf(SECRETS),
      async addTo(result: RunResult, _?: string, onWritten?: (lines: number) => void) {
        for (const lines of logLines) onWritten?.(lines);
        return redacted(result, redactorOf(SECRETS));
      },
    },
    jobs: new JobWatch(objects, [objectOf('Job', 'a'), objectOf('Job', 'b')]),
    scenario: parseScenario({ cluster: { nodes: 2 }, duration: '1h', invariants: [] }, 'test'),
    options,
    warnings: [],
    async remove() {},
  } as never);
  const set = (kind: string, name: string, ...conditions: string[]) =>
    objects.set({ key: name, object: objectOf(kind, name, ...conditions) });
  return { clock, objects, lab, faults, set, warnings: () => emitWarning.mock.calls.map(([text]) => text) };
}
