// xstate is a peer dependency. The specs of users' machines pass on the oldest and the newest supported version, and the
// library refuses a version whose private members differ.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import * as xstate from 'xstate';
import { checkXstate, XSTATE_VERSIONS } from '../../../actors/machines/xstate/compatibility.ts';

const { XSTATE = 'xstate' } = process.env;
const manifest = JSON.parse(readFileSync('package.json', 'utf8'));

test('package.json has the supported versions', () => {
  expect(manifest.dependencies.xstate).toBeUndefined();
  expect(manifest.peerDependencies.xstate).toBe(`^${XSTATE_VERSIONS.oldest}`);
  for (const [name, version] of Object.entries(XSTATE_VERSIONS))
    expect(manifest.devDependencies[`xstate-${name}`]).toBe(`npm:xstate@${version}`);
});

test('specs run on the xstate that XSTATE selects', () => {
  const { Actor } = createRequire(import.meta.url)(XSTATE);
  expect(xstate.Actor).toBe(Actor);
});

/** The installed xstate, with a change to each machine and to each root actor. */
function changed(change: (parts: { actor?: any; machine?: any }) => unknown): any {
  const apply = (part: 'actor' | 'machine', value: unknown) => {
    change({ actor: { system: {}, _actorScope: {} }, machine: {}, [part]: value });
    return value;
  };
  return {
    createMachine: (config: any) => apply('machine', xstate.createMachine(config)),
    createActor: (machine: any, options: any) => apply('actor', xstate.createActor(machine, options)),
  };
}

const inert = { schedule() {}, cancel() {}, cancelAll() {} };

test.each<[string, Parameters<typeof changed>[0]]>([
  ['it differs in options.maxIterations.', ({ machine }) => delete machine.options],
  ['it differs in __xstatenode.', ({ machine }) => delete machine.__xstatenode],
  ['it differs in scheduler.', ({ actor }) => (actor.system.scheduler = inert)],
  ['it differs in _relay.', ({ actor }) => (actor.system._relay = () => {})],
  ['it differs in _bookId.', ({ actor }) => (actor.system._bookId = () => 'own')],
  ['it differs in _sendInspectionEvent.', ({ actor }) => (actor.system._sendInspectionEvent = () => {})],
  ['a test machine failed with "root._stop is not a function".', ({ actor }) => (actor._stop = undefined)],
])('another xstate is refused: %s', (difference, change) => {
  expect(() => checkXstate(changed(change))).toThrow(
    expect.objectContaining({
      code: 'SETUP',
      message: expect.stringContaining(`${difference} It is tested with xstate 5.31.0 to 5.`),
    }),
  );
});

test.each(Object.keys(XSTATE_VERSIONS))('the differential spec passes on the %s version [long]', (name) => {
  const files = ['differential', 'step', 'xstate-versions'].map((file) => `specs/unit/machines/${file}.spec`);
  const env = Object.entries(process.env).filter(([key]) => !/^(JEST_|TROUPE_SPEC_|SEED)/.test(key));
  const { stdout, stderr, status } = spawnSync(
    process.execPath,
    ['node_modules/jest/bin/jest.js', '-i', '--json', '-t', '^(?!the differential spec passes)', ...files],
    { env: { ...Object.fromEntries(env), XSTATE: `xstate-${name}` }, encoding: 'utf8' },
  );
  if (status !== 0) throw new Error(stderr);
  const passed = JSON.parse(stdout)
    .testResults.flatMap((file: any) => file.assertionResults)
    .filter((one: any) => one.status === 'passed' && one.title.includes('behaves as under createActor'));
  expect(passed).toHaveLength(20);
});
