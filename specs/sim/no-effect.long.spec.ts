// `simulate` and `sim run` name the scripted steps that had no effect, and do not pass.
import { createMachine } from 'xstate';
import { defineKind } from '../../index.ts';
import type { ScenarioSpec } from '../../lab/index.ts';
import { add, journalKind, STREAMS } from '../support/journal.ts';
import { workload } from './support/apps.ts';
import { simulationOf } from './support/scenarios.ts';

const Door = defineKind({
  kind: 'Door',
  machine: createMachine({
    initial: 'shut',
    states: { shut: { on: { open: 'open' } }, open: { on: { lock: 'locked' } }, locked: {} },
  }),
});
const Journal = journalKind({
  event: (message) => (message.subject === 'items.skip' ? null : message.json()),
});
const web = workload('Deployment', 'web', { replicas: 1 }, { image: 'web:1' });
const config = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });
const send = (type: string) => ({ type: 'send', object: 'door/a', event: { type } });
const publish = (subject: string, data: object, headers = {}) => ({
  type: 'publish',
  subject,
  data,
  headers,
});

async function gapsOf(spec: object, seeds = 1) {
  const scenario = { duration: '30s', streams: STREAMS, ...spec } as ScenarioSpec;
  const { verdict, gaps } = await simulationOf({
    manifests: [web],
    definitions: [Door, Journal],
    scenario,
    seeds,
  });
  expect(verdict).toBe(gaps.length > 0 ? 'untested' : 'passed');
  return gaps;
}

test('names each step without an effect, and no other', async () => {
  // biome-ignore format: a table
  const steps: [{ type: string; [field: string]: unknown }, string?][] = [
    [send('lock'), 'did not handle "lock"'],
    [send('open')],
    [send('open'), 'Door default/a did not handle "open" in the phase open'],
    [publish('items.a', add(1), { 'Nats-Msg-Id': '1' })],
    [publish('items.a', add(1), { 'Nats-Msg-Id': '1' }), 'as a duplicate'],
    [publish('items.a', { type: 'ad' }), 'dead letter: .*does not handle "ad"'],
    [publish('items.a', { type: 'veto' }), 'dead letter: .*vetoed'],
    [publish('items.skip', add(1)), 'skipped the message'],
    [publish('items.a.b', add(1)), 'no subscription delivered'],
    [{ type: 'apply', objects: [web] }, 'changed no object'],
    [{ type: 'apply', objects: [config('a'), web] }],
    [{ type: 'scale', object: 'deployment/web', replicas: 1 }, 'already scaled to 1'],
    [{ type: 'scale', object: 'deployment/web', replicas: 2 }],
    [{ type: 'scale', object: 'deployment/web', replicas: 2 }, 'already scaled to 2'],
    [{ type: 'scale', object: 'deployment/web', replicas: 1 }],
    [{ type: 'rollout', object: 'deployment/web', image: 'web:1' }, 'already had the image web:1'],
    [{ type: 'rollout', object: 'deployment/web', image: 'web:2' }],
    [{ type: 'rollout', object: 'deployment/web' }],
    [{ type: 'delete', object: 'configmap/a' }],
    [{ type: 'wait', duration: '1s' }],
    [{ type: 'delete', object: 'configmap/a' }, 'did not exist'],
    [{ type: 'release', action: 'install', objects: [config('b')] }],
    [{ type: 'release', action: 'upgrade', objects: [config('b')], previous: [config('b')] }, 'changed no object'],
    [{ type: 'settle' }],
[{ type: 'wait', duration: '28s' }],
    [send('lock'), 'ended before it started'],
  ];
  const named = steps.map(([step], at) => ({ ...step, name: `s${at}` }));
  expect(await gapsOf({ faults: [{ type: 'serial', at: '0s', steps: named }] })).toEqual(
    steps.flatMap(([{ type }, reason], at) =>
      reason ? expect.stringMatching(`^${type} \\(s${at}\\) had no effect: .*${reason}`) : [],
    ),
  );
});

test('counts the seeds in which a step came too early, unless a random group drew it', async () => {
  const open = { ...send('open'), at: '15s' };
  expect(await gapsOf({ faults: [open, send('lock')] }, 6)).toEqual([
    expect.stringMatching(/^send \(spec.faults\[1\]\) had no effect in [1-5] of 6 seeds/),
  ]);
  expect(await gapsOf({ faults: [open, { type: 'random', count: 1, steps: [send('lock')] }] }, 6)).toEqual(
    [],
  );
});

test('a step whose reply is lost still counts as effective', async () => {
  const steps = [2, 3, 4, 5].flatMap((item) => [
    publish('items.a', add(item)),
    { type: 'send', object: 'journal/b', event: add(item) },
    { type: 'apply', objects: [config(`c${item}`)] },
    { type: 'scale', object: 'deployment/web', replicas: item },
    { type: 'delete', object: `configmap/c${item}` },
  ]);
  const faults = [
    { type: 'message-loss', at: '0s', duration: '1m', percent: 20 },
    { type: 'serial', at: '0s', steps },
  ];
  expect(await gapsOf({ duration: '3m', faults }, 4)).toEqual([]);
});
