// Which of containerd's status files are changed after a crash.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { containerdPaths } from '../../../../drivers/runtime/containerd/containerd-config.ts';
import { recordInterruptedStarts } from '../../../../drivers/runtime/containerd/unrecorded-starts.ts';
import { systemClock } from '../../../../messaging/system/index.ts';

const CREATED =
  '{"Version":"v1","Pid":0,"CreatedAt":1798890000123456789,"StartedAt":0,"FinishedAt":0,"ExitCode":0}';

async function statusAfterCrash(status: string, pid: string): Promise<string> {
  const paths = containerdPaths(mkdtempSync(join(tmpdir(), 'troupe-starts-')));
  const statusFile = join(paths.root, 'io.containerd.grpc.v1.cri/containers/c1/status');
  const pidFile = join(paths.state, 'io.containerd.runtime.v2.task/k8s.io/c1/init.pid');
  try {
    for (const file of [statusFile, pidFile]) mkdirSync(dirname(file), { recursive: true });
    writeFileSync(statusFile, status);
    writeFileSync(pidFile, pid);
    await recordInterruptedStarts(paths, systemClock());
    return readFileSync(statusFile, 'utf8');
  } finally {
    rmSync(paths.directory, { recursive: true });
  }
}

test('records the start of a command that runs, once', async () => {
  const status = await statusAfterCrash(CREATED, String(process.pid));
  expect(status.replace(/"StartedAt":\d{19}/, '"StartedAt":0')).toBe(
    CREATED.replace('"Pid":0', `"Pid":${process.pid}`),
  );
  expect(JSON.parse(status).StartedAt).toBeGreaterThan(0);
  expect(await statusAfterCrash(status, String(process.pid))).toBe(status);
});

test.each([
  ['of another version', CREATED.replace('v1', 'v2'), String(process.pid)],
  ['that is empty', '', String(process.pid)],
  ['without a process', CREATED, ''],
  ['with an invalid process ID', CREATED, '-1'],
])('keeps a status %s', async (_, status, pid) => {
  expect(await statusAfterCrash(status, pid)).toBe(status);
});
