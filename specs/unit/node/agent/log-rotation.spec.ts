// Log rotation on the manual clock: which files are rotated, kept and removed, and that readers get each line once.
import { TroupeError } from '../../../../schemas/errors.ts';
import { aPod, type Stage, type StageOptions, stage } from '../../../support/fake-host.ts';

const FOLDER = 'logs/default_web_uid-web/main';
const REQUEST = { uid: 'uid-web', namespace: 'default', name: 'web', container: 'main' };
const limits = { logFileBytes: 1_000, logFiles: 3 };

const line = (number: number) =>
  `2026-01-01T00:00:${String(number % 60).padStart(2, '0')}Z stdout F line ${number}\n`;
const text = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, at) => `line ${from + at}\n`).join('');

async function writing(options: StageOptions = {}, more: object = {}) {
  const all = stage(options);
  const agent = await all.start({ limits: { ...limits, ...more } });
  await all.clock.until(agent.ready);
  await all.clock.until(all.host.run(aPod('web')));
  await all.clock.advance(1_000);
  let written = 0;
  return {
    ...all,
    agent,
    /** Appends `count` numbered lines of about 40 bytes, as the container would. */
    write(count: number, file = '0.log'): void {
      for (let end = written + count; written < end; written += 1) {
        all.files.append(all.files.absolute(`${FOLDER}/${file}`), line(written));
      }
    },
    names: () => all.files.list(FOLDER),
    logs: (request: object) => all.clock.until(all.host.logs({ ...REQUEST, ...request })),
  };
}

async function end(all: Stage & { agent: { stop(options: { leavePods: boolean }): Promise<void> } }) {
  await all.agent.stop({ leavePods: true });
  expect(all.clock.armed).toBe(0);
}

test("rotates a large log and keeps only the configured number of files", async () => {
  const all = await writing();
  all.write(10);
  await all.clock.advance(10_000);
  expect(await all.names()).toEqual(['0.log']);
  for (let round = 0; round < 4; round += 1) {
    all.write(30);
    await all.clock.advance(10_300);
  }
  expect(await all.names()).toEqual(['0.log', '0.log.3', '0.log.4']);
  all.write(3);
  expect(await all.logs({})).toBe(text(70, 133));
  expect(await all.logs({ tailLines: 2 })).toBe(text(131, 133));
  expect(await all.logs({ tailLines: 40 })).toBe(text(93, 133));
  expect(await all.logs({ tailLines: 1_000 })).toBe(text(70, 133));
  expect(await all.logs({ limitBytes: 8 })).toBe('line 70\n');
  await end(all);
});

test("a follower gets each line once across rotations, including lines written during one", async () => {
  const all = await writing({}, { logSettleMs: 2_000 });
  const following = all.host.logs({ ...REQUEST, follow: true });
  for (let round = 1; round <= 6; round += 1) {
    all.write(30);
    await all.clock.advance(10_000);
    // The runtime had buffered these lines before it reopened the log.
    all.write(2, `0.log.${round}`);
    await all.clock.advance(2_000);
    all.write(1);
  }
  const [container] = await all.runtime.listContainers();
  all.runtime.exitContainer(container!.id, 0);
  expect(await all.clock.until(following)).toBe(text(0, 6 * 33));
  await end(all);
});

test("joins a line that a rotation split", async () => {
  const all = await writing();
  all.write(30);
  all.files.append(all.files.absolute(`${FOLDER}/0.log`), '2026-01-01T00:00:01Z stdout P first half');
  all.files.append(all.files.absolute(`${FOLDER}/0.log`), '\n');
  await all.clock.advance(10_300);
  all.files.append(all.files.absolute(`${FOLDER}/0.log`), '2026-01-01T00:00:02Z stdout F , second\n');
  expect(await all.logs({ tailLines: 2 })).toBe('first half, second\n');
  await end(all);
});

test("completes a half-finished rotation at the next check without losing lines", async () => {
  let isRefusing = true;
  const all = await writing({
    runtime: {
      fault: (call) =>
        call === 'reopenContainerLog' && isRefusing ? new TroupeError('RUNTIME', 'busy') : undefined,
    },
  });
  all.write(30);
  await all.clock.advance(10_000);
  expect(await all.names()).toEqual(['0.log.1']);
  all.write(5, '0.log.1');
  expect(await all.logs({})).toBe(text(0, 35));
  isRefusing = false;
  await all.clock.advance(10_300);
  expect(await all.names()).toEqual(['0.log', '0.log.1']);
  all.write(5);
  expect(await all.logs({})).toBe(text(0, 40));
  await end(all);
});

test("a restarted agent completes an interrupted rotation", async () => {
  const all = await writing();
  all.write(30);
  await all.files.rename(`${FOLDER}/0.log`, `${FOLDER}/0.log.1`);
  await all.agent.stop({ leavePods: true });
  const agent = await all.start({ limits });
  await all.clock.until(agent.ready);
  await all.clock.advance(10_300);
  expect(await all.names()).toEqual(['0.log', '0.log.1']);
  await agent.stop({ leavePods: true });
});

test("keeps the logs of the current and the previous run", async () => {
  const run = () => ({ log: ['here'], exitAfterMs: 1_000, exitCode: 1 });
  const all = await writing({ runtime: { images: { nginx: { run } } } });
  await all.clock.advance(200_000);
  const names = await all.names();
  expect(names).toHaveLength(2);
  expect(await all.logs({})).toBe('here\n');
  expect(await all.logs({ previous: true })).toBe('here\n');
  await end(all);
});

test("keeps the rotated files of an exited container", async () => {
  const all = await writing();
  all.write(30);
  await all.clock.advance(10_300);
  all.write(30);
  const [container] = await all.runtime.listContainers();
  all.runtime.exitContainer(container!.id, 0);
  await all.clock.advance(500);
  expect(await all.logs({ previous: true })).toBe(text(0, 60));
  await all.clock.advance(30_000);
  expect(await all.names()).toEqual(['0.log', '0.log.1']);
  await end(all);
});
