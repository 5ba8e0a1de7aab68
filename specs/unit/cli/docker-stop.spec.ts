// The signals that stop the container of a cluster. specs/system/docker-up.spec.ts has a real engine.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DockerCluster } from '../../../cli/docker/cluster.ts';
import { writeRecord } from '../../../cli/docker/record.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-docker-stop-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

/** Resolves to the signals that a container with a slow pod gets, each with its second. */
async function signalsOf(status: string): Promise<string[]> {
  writeFileSync(join(directory, 'docker'), '#!/bin/sh\n', { mode: 0o700 });
  writeRecord(directory, { cluster: 'dev', program: 'docker', name: 'troupe-dev-1', image: 'a' });
  const clock = new ManualClock();
  const progress = { log() {}, step: () => ({ update() {}, done() {} }) };
  const { signal } = new AbortController();
  const cluster = (await DockerCluster.open({
    directory,
    env: { PATH: directory },
    clock,
    progress,
    signal,
  }))!;
  const [start, signals] = [clock.now(), [] as string[]];
  jest.spyOn(cluster, 'status').mockResolvedValue(status);
  jest.spyOn(cluster.engine, 'call').mockImplementation(async ([command]) => {
    if (command === 'kill' || command === 'stop') signals.push(`${command} ${(clock.now() - start) / 1_000}`);
    return command === 'wait' ? new Promise(() => {}) : '';
  });
  await clock.until(cluster.stop({ maxSeconds: 5, interrupt: signal }));
  return signals;
}

test('the second signal comes when the longest grace period has passed', async () => {
  expect(await signalsOf('running')).toEqual(['kill 0', 'stop 5']);
});

test.each(['restarting', 'dead', 'stopping', 'stopped'])(
  'a container that is %s gets no "kill", which would fail',
  async (status) => {
    expect(await signalsOf(status)).toEqual(['stop 0']);
  },
);
