// Kubelet's Event messages for failing pods. Events for images, probes, hooks and volumes have their own specs.
import { memoryDisk } from '../../../../drivers/disk/memory.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type AgentFixtureOptions, agentFixture, aPod } from '../../../support/fake-host.ts';

async function running(runtime: AgentFixtureOptions['runtime'] = {}, options: object = {}) {
  const fixture = agentFixture({ runtime });
  const eventLines: string[] = [];
  const agent = await fixture.start({
    recordEvent: ({ fieldPath }, { type, reason, message }) =>
      eventLines.push([type, reason, ...(fieldPath ? [fieldPath] : []), message].join(' | ')),
    ...options,
  });
  await fixture.clock.until(agent.ready);
  return { ...fixture, eventLines, end: () => agent.stop({ leavePods: true }) };
}

const MAIN = 'spec.containers{main}';
const STARTUP_EVENTS = [
  `Normal | Pulling | ${MAIN} | Pulling image "nginx"`,
  expect.stringMatching(
    /^Normal \| Pulled \| spec\.containers\{main\} \| Successfully pulled image "nginx" in /,
  ),
  `Normal | Created | ${MAIN} | Created container: main`,
  `Normal | Started | ${MAIN} | Started container main`,
];
const STOPPING = `Normal | Killing | ${MAIN} | Stopping container main`;

test('records Events when a pod exceeds its deadline and its container is stopped', async () => {
  const fixture = await running();
  await fixture.clock.until(fixture.host.run(aPod('web', {}, { activeDeadlineSeconds: 60 })));
  await fixture.clock.advance(70_000);
  expect(fixture.eventLines).toEqual([
    ...STARTUP_EVENTS,
    'Normal | DeadlineExceeded | Pod was active on the node longer than the specified deadline',
    STOPPING,
  ]);
  await fixture.end();
});

test('records Events when a sandbox cannot be created and when it is recreated', async () => {
  let isFull = true;
  const message = 'failed to setup network for sandbox: no IP addresses available in range set';
  const fixture = await running({
    fault: (call) => (isFull && call === 'runPodSandbox' ? new TroupeError('RUNTIME', message) : undefined),
  });
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(500);
  isFull = false;
  await fixture.clock.advance(30_000);
  const failed = `Warning | FailedCreatePodSandBox | Failed to create pod sandbox: ${message}`;
  expect([...new Set(fixture.eventLines)]).toEqual([failed, ...STARTUP_EVENTS]);
  fixture.eventLines.length = 0;
  fixture.runtime.losePower();
  await fixture.clock.advance(30_000);
  expect(fixture.eventLines[0]).toBe(
    'Normal | SandboxChanged | Pod sandbox changed, it will be killed and re-created.',
  );
  expect(fixture.eventLines.at(-1)).toBe(`Normal | Started | ${MAIN} | Started container main`);
  await fixture.end();
});

test('records a BackOff Event for a crash-looping container', async () => {
  const fixture = await running({ images: { nginx: { run: () => ({ exitAfterMs: 0, exitCode: 1 }) } } });
  await fixture.clock.until(fixture.host.run(aPod('web', { imagePullPolicy: 'IfNotPresent' })));
  await fixture.clock.advance(5_000);
  expect(fixture.eventLines.slice(4)).toEqual([
    `Normal | Pulled | ${MAIN} | Container image "nginx" already present on machine`,
    ...STARTUP_EVENTS.slice(2),
    `Warning | BackOff | ${MAIN} | Back-off restarting failed container main in pod web_default(uid-web)`,
  ]);
  await fixture.end();
});

test('records Events for an image file system with zero capacity', async () => {
  const disk = memoryDisk({ capacityBytes: 0, usedBytes: () => 0 });
  const fixture = await running({}, { disk });
  await fixture.clock.advance(310_000);
  expect(fixture.eventLines).toEqual([
    'Warning | InvalidDiskCapacity | invalid capacity 0 on image filesystem',
  ]);
  await fixture.clock.advance(300_000);
  expect(fixture.eventLines[2]).toBe('Warning | ImageGCFailed | invalid capacity 0 on image filesystem');
  await fixture.end();
});
