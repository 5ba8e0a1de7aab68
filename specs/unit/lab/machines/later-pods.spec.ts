// The side of a traffic fault that a pod joins if it is created during the fault.
import { ObjectIndex } from '../../../../lab/engine/objects.ts';
import { candidateTargets, countAmong, sidesOf, type TargetedFault } from '../../../../lab/engine/targets.ts';
import type { StepWorld } from '../../../../lab/engine/world.ts';
import { followLaterPods } from '../../../../lab/machines/scenario/later-pods.ts';
import { parseScenario } from '../../../../lab/scenarios/parse.ts';
import type { StepSpec } from '../../../../lab/scenarios/spec.ts';
import { seededRandom } from '../../../../messaging/memory/index.ts';

const WEB = { kind: 'Deployment', name: 'web' };
const DB = { kind: 'Pod', selector: 'app=db' };

/** `+NAME` creates a pod of the Deployment that its name starts with, and `-NAME` deletes it. */
function follow(step: object, changes: string): string[] {
  const objects = new ObjectIndex();
  const set = (kind: string, name: string, app: string, owner?: string) => {
    const ownerReferences = owner
      ? [{ apiVersion: 'v1', kind: owner, name: app, uid: app, controller: true }]
      : [];
    const metadata = { namespace: 'default', name, labels: { app }, ownerReferences };
    objects.set({ key: `${kind} ${name}`, object: { apiVersion: 'v1', kind, metadata } });
  };
  const create = (name: string) => {
    const app = name.slice(0, -1);
    set('Deployment', app, app);
    set('ReplicaSet', app, app, 'Deployment');
    set('Pod', name, app, 'ReplicaSet');
  };
  for (const name of ['web1', 'db1', 'db2']) create(name);
  const fault = parseScenario({ faults: [{ type: 'partition', ...step } as StepSpec] })
    .steps[0] as TargetedFault;
  const world = { objects } as StepWorld;
  const candidates = candidateTargets(fault, world, seededRandom(1)).sort((a, b) =>
    a.name.localeCompare(b.name),
  );
  const chosen = candidates.slice(0, countAmong(fault.count, candidates.length));
  const log: string[] = [];
  const injection = {
    ...sidesOf(fault, chosen, world, seededRandom(1))[0]!,
    gap: (text: string) => log.push(text),
  };
  const stop = followLaterPods(fault, injection, objects, ({ side, name }) => log.push(`${side} ${name}`));
  for (const change of changes.split(' ')) {
    if (change.startsWith('+')) create(change.slice(1));
    else objects.delete(`Pod ${change.slice(1)}`);
  }
  stop();
  create('db9');
  return log.map((line) => line.replace('default/', ''));
}

test.each([
  [{ target: WEB, peers: DB }, '-web1 +web2 -db1 +db3 +job1', ['targets web2', 'peers db3']],
  [{ target: WEB, peers: DB }, '+web2 -web1', ['targets web2']],
  [{ target: WEB, peers: DB }, '-db1 +db1', []],
  [{ target: { kind: 'Pod', name: 'web1' }, peers: DB }, '-web1 +web2', []],
  [{ target: DB, peers: DB }, '-db2 +db3 -db1 +db4', ['peers db3', 'targets db4']],
  [{ target: DB, peers: WEB }, '-db2 +db3', []],
  [
    { target: DB, peers: WEB },
    '+db3 -db1',
    [
      'lost one of its targets in Deployment db, and does not have the replacement among them. Select all its pods',
    ],
  ],
  [
    { target: DB, count: 'all', peers: DB },
    '+db3',
    ['does not have the new pod db3 among its targets. To include it, set count to all', 'peers db3'],
  ],
  [{ type: 'network-loss', target: DB, count: 'all' }, '+db3 +web2', ['targets db3']],
])('%j after %s: %j', (step, changes, expected) => {
  expect(follow(step, changes)).toEqual(expected);
});
