// Log rotation on the manual clock: which files are rotated, kept and removed, and that readers get each line once.
import { TroupeError } from '../../../../schemas/errors.ts';
import {
  type AgentFixture,
  type AgentFixtureOptions,
  agentFixture,
  aPod,
} from '../../../support/fake-host.ts';

const FOLDER = 'logs/default_web_uid-web/main';
const REQUEST = { uid: 'uid-web', namespace: 'default', name: 'web', container: 'main' };
const limits = { logFileBytes: 1_000, logFiles: 3 };

const line = (number: number) =>
  `2026-01-01T00:00:${String(number % 60).padStart(2, '0')}Z stdout F line ${number}\n`;
const text = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, at) => `line ${from + at}\n`).join('');

async function startLoggingPod(options: AgentFixtureOptions = {}, more: object = {}) {
  const fixture = agentFixture(options);
  const agent = await fixture.start({ limits: { ...limits, ...more } });
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(1_000);
  let written = 0;
  return {
    ...fixture,
    agent,
    /** Appends `count` numbered lines of about 40 bytes, as the container would. */
    write(count: number, file = '0.log'): void {
      for (let stopAgent = written + count; written < stopAgent; written += 1) {
        fixture.files.append(fixture.files.absolute(`${FOLDER}/${file}`), line(written));
      }
    },
    names: () => fixture.files.list(FOLDER),
    logs: (request: object) => fixture.clock.until(fixture.host.logs({ ...REQUEST, ...request })),
  };
}

async function stopAgent(
  fixture: AgentFixture & { agent: { stop(options: { leavePods: boolean }): Promise<void> } },
) {
  await fixture.agent.stop({ leavePods: true });
  expect(fixture.clock.armed).toBe(0);
}

test('rotates a large log and keeps only the configured number of files', async () => {
  const fixture = await startLoggingPod();
  fixture.write(10);
  await fixture.clock.advance(10_000);
  expect(await fixture.names()).toEqual(['0.log']);
  for (let round = 0; round < 4; round += 1) {
    fixture.write(30);
    await fixture.clock.advance(10_300);
  }
  expect(await fixture.names()).toEqual(['0.log', '0.log.3', '0.log.4']);
  fixture.write(3);
  expect(await fixture.logs({})).toBe(text(70, 133));
  expect(await fixture.logs({ tailLines: 2 })).toBe(text(131, 133));
  expect(await fixture.logs({ tailLines: 40 })).toBe(text(93, 133));
  expect(await fixture.logs({ tailLines: 1_000 })).toBe(text(70, 133));
  expect(await fixture.logs({ limitBytes: 8 })).toBe('line 70\n');
  await stopAgent(fixture);
});

test('a follower gets each line once across rotations, including lines written during one', async () => {
  const fixture = await startLoggingPod({}, { logSettleMs: 2_000 });
  const following = fixture.host.logs({ ...REQUEST, follow: true });
  for (let round = 1; round <= 6; round += 1) {
    fixture.write(30);
    await fixture.clock.advance(10_000);
    // The runtime had buffered these lines before it reopened the log.
    fixture.write(2, `0.log.${round}`);
    await fixture.clock.advance(2_000);
    fixture.write(1);
  }
  const [container] = await fixture.runtime.listContainers();
  fixture.runtime.exitContainer(container!.id, 0);
  expect(await fixture.clock.until(following)).toBe(text(0, 6 * 33));
  await stopAgent(fixture);
});

test('joins a line that a rotation split', async () => {
  const fixture = await startLoggingPod();
  fixture.write(30);
  fixture.files.append(fixture.files.absolute(`${FOLDER}/0.log`), '2026-01-01T00:00:01Z stdout P first half');
  fixture.files.append(fixture.files.absolute(`${FOLDER}/0.log`), '\n');
  await fixture.clock.advance(10_300);
  fixture.files.append(fixture.files.absolute(`${FOLDER}/0.log`), '2026-01-01T00:00:02Z stdout F , second\n');
  expect(await fixture.logs({ tailLines: 2 })).toBe('first half, second\n');
  await stopAgent(fixture);
});

test('completes a half-finished rotation at the next check without losing lines', async () => {
  let isRefusing = true;
  const fixture = await startLoggingPod({
    runtime: {
      fault: (call) =>
        call === 'reopenContainerLog' && isRefusing ? new TroupeError('RUNTIME', 'busy') : undefined,
    },
  });
  fixture.write(30);
  await fixture.clock.advance(10_000);
  expect(await fixture.names()).toEqual(['0.log.1']);
  fixture.write(5, '0.log.1');
  expect(await fixture.logs({})).toBe(text(0, 35));
  isRefusing = false;
  await fixture.clock.advance(10_300);
  expect(await fixture.names()).toEqual(['0.log', '0.log.1']);
  fixture.write(5);
  expect(await fixture.logs({})).toBe(text(0, 40));
  await stopAgent(fixture);
});

test('a restarted agent completes an interrupted rotation', async () => {
  const fixture = await startLoggingPod();
  fixture.write(30);
  await fixture.files.rename(`${FOLDER}/0.log`, `${FOLDER}/0.log.1`);
  await fixture.agent.stop({ leavePods: true });
  const agent = await fixture.start({ limits });
  await fixture.clock.until(agent.ready);
  await fixture.clock.advance(10_300);
  expect(await fixture.names()).toEqual(['0.log', '0.log.1']);
  await agent.stop({ leavePods: true });
});

test('keeps the logs of the current and the previous run', async () => {
  const run = () => ({ log: ['here'], exitAfterMs: 1_000, exitCode: 1 });
  const fixture = await startLoggingPod({ runtime: { images: { nginx: { run } } } });
  await fixture.clock.advance(200_000);
  const names = await fixture.names();
  expect(names).toHaveLength(2);
  expect(await fixture.logs({})).toBe('here\n');
  expect(await fixture.logs({ previous: true })).toBe('here\n');
  await stopAgent(fixture);
});

test('keeps the rotated files of an exited container', async () => {
  const fixture = await startLoggingPod();
  fixture.write(30);
  await fixture.clock.advance(10_300);
  fixture.write(30);
  const [container] = await fixture.runtime.listContainers();
  fixture.runtime.exitContainer(container!.id, 0);
  await fixture.clock.advance(500);
  expect(await fixture.logs({ previous: true })).toBe(text(0, 60));
  await fixture.clock.advance(30_000);
  expect(await fixture.names()).toEqual(['0.log', '0.log.1']);
  await stopAgent(fixture);
});
