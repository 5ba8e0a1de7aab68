// The cause for a pod whose container has exited, and cannot be created or started again.

import type { KubeObject } from '../../../schemas/object.ts';
import { diagnoseLive } from '../../support/diagnose-live.ts';

const metadata = { name: 'web', namespace: 'default', uid: 'u1' };
const lastState = { terminated: { exitCode: 137, finishedAt: '2026-01-01T12:00:00Z' } };

test.each([
  ['ContainerCreating', '12:01', 'FailedMount'],
  ['ContainerCreating', '11:59', 'ContainerExited'],
  ['CrashLoopBackOff', '12:01', 'ContainerExited'],
])('%s after an exit at 12:00, with a failed mount at %s, is %s', async (reason, time, cause) => {
  const containerStatuses = [{ name: 'web', restartCount: 1, state: { waiting: { reason } }, lastState }];
  const spec = { nodeName: 'n1', containers: [{ name: 'web' }] };
  const pod: KubeObject = { apiVersion: 'v1', kind: 'Pod', metadata, spec, status: { containerStatuses } };
  const about = { involvedObject: metadata, reason: 'FailedMount', lastTimestamp: `2026-01-01T${time}:00Z` };
  const event: KubeObject = { apiVersion: 'v1', kind: 'Event', metadata: { name: 'web.1' }, ...about };
  const causes = await diagnoseLive(pod, async (kind) => (kind === 'Event' ? [event] : undefined));
  expect(causes).toMatchObject([{ reason: cause }]);
});

test.each([
  ['StartError', ': no such file'],
  ['Error', ''],
])('an exit with the reason %s adds "%s"', async (reason, detail) => {
  const terminated = { exitCode: 128, reason, message: 'no such file' };
  const state = { waiting: { reason: 'CrashLoopBackOff' } };
  const containerStatuses = [{ name: 'web', restartCount: 2, state, lastState: { terminated } }];
  const spec = { nodeName: 'n1', containers: [{ name: 'web' }] };
  const pod: KubeObject = { apiVersion: 'v1', kind: 'Pod', metadata, spec, status: { containerStatuses } };
  expect(await diagnoseLive(pod, async () => undefined)).toMatchObject([
    {
      reason: 'ContainerExited',
      message: `container web: it exited with code 128, after 2 restarts${detail}`,
    },
  ]);
});
