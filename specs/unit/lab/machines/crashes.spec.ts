// The restarts that the error of a failed setup names.
import { describeCrashes } from '../../../../lab/machines/testing/crashes.ts';

test('a container that runs again is named with its last exit code', () => {
  const state = { running: {} };
  const containerStatuses = [
    { name: 'proxy', state, lastState: {} },
    { name: 'db', state, lastState: { terminated: { exitCode: 2 } } },
  ];
  const pod = { kind: 'Pod', metadata: { namespace: 'default', name: 'a' } };
  expect(describeCrashes([pod, { ...pod, status: { containerStatuses } }] as never)).toEqual([
    'Container db of Pod default/a has exited with code 2',
  ]);
});
