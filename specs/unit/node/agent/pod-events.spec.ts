// Kubelet's Event messages for failing pods. Events for images, probes, hooks and volumes have their own specs.
import { memoryDisk } from '../../../../actors/node/drivers/disk/memory.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { aPod, type StageOptions, stage } from '../../../support/fake-host.ts';

async function running(runtime: StageOptions['runtime'] = {}, options: object = {}) {
  const all = stage({ runtime });
  const told: string[] = [];
  const agent = await all.start({
    note: ({ fieldPath }, { type, reason, message }) =>
      told.push([type, reason, ...(fieldPath ? [fieldPath] : []), message].join(' | ')),
    ...options,
  });
  await all.clock.until(agent.ready);
  return { ...all, told, end: () => agent.stop({ leavePods: true }) };
}

const MAIN = 'spec.containers{main}';
const UP = [
  `Normal | Pulling | ${MAIN} | Pulling image "nginx"`,
  expect.stringMatching(
    /^Normal \| Pulled \| spec\.containers\{main\} \| Successfully pulled image "nginx" in /,
  ),
  `Normal | Created | ${MAIN} | Created container: main`,
  `Normal | Started | ${MAIN} | Started container main`,
];
const STOPPING = `Normal | Killing | ${MAIN} | Stopping container main`;

test("records Events when a pod exceeds its deadline and its container is stopped", async () => {
  const all = await running();
  await all.clock.until(all.host.run(aPod('web', {}, { activeDeadlineSeconds: 60 })));
  await all.clock.advance(70_000);
  expect(all.told).toEqual([
    ...UP,
    'Normal | DeadlineExceeded | Pod was active on the node longer than the specified deadline',
    STOPPING,
  ]);
  await all.end();
});

test("records Events when a sandbox cannot be created and when it is recreated", async () => {
  let isFull = true;
  const message = 'failed to setup network for sandbox: no IP addresses available in range set';
  const all = await running({
    fault: (call) => (isFull && call === 'runPodSandbox' ? new TroupeError('RUNTIME', message) : undefined),
  });
  await all.clock.until(all.host.run(aPod('web')));
  await all.clock.advance(500);
  isFull = false;
  await all.clock.advance(30_000);
  const failed = `Warning | FailedCreatePodSandBox | Failed to create pod sandbox: ${message}`;
  expect([...new Set(all.told)]).toEqual([failed, ...UP]);
  all.told.length = 0;
  all.runtime.losePower();
  await all.clock.advance(30_000);
  expect(all.told[0]).toBe(
    'Normal | SandboxChanged | Pod sandbox changed, it will be killed and re-created.',
  );
  expect(all.told.at(-1)).toBe(`Normal | Started | ${MAIN} | Started container main`);
  await all.end();
});

test("records a BackOff Event for a crash-looping container", async () => {
  const all = await running({ images: { nginx: { run: () => ({ exitAfterMs: 0, exitCode: 1 }) } } });
  await all.clock.until(all.host.run(aPod('web', { imagePullPolicy: 'IfNotPresent' })));
  await all.clock.advance(5_000);
  expect(all.told.slice(4)).toEqual([
    `Normal | Pulled | ${MAIN} | Container image "nginx" already present on machine`,
    ...UP.slice(2),
    `Warning | BackOff | ${MAIN} | Back-off restarting failed container main in pod web_default(uid-web)`,
  ]);
  await all.end();
});

test("records Events for an image file system with zero capacity", async () => {
  const disk = memoryDisk({ capacityBytes: 0, usedBytes: () => 0 });
  const all = await running({}, { disk });
  await all.clock.advance(310_000);
  expect(all.told).toEqual(['Warning | InvalidDiskCapacity | invalid capacity 0 on image filesystem']);
  await all.clock.advance(300_000);
  expect(all.told[2]).toBe('Warning | ImageGCFailed | invalid capacity 0 on image filesystem');
  await all.end();
});
