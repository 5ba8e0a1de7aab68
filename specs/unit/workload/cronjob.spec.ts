// CronJobs end to end: one Job per scheduled time on any host, concurrency policies, and history limits.
import { HeartbeatWorld } from '../../support/heartbeat-world.ts';
import { cronJob } from '../../support/workloads.ts';

const MINUTE = 60;
/** The test clock starts at 2026-01-01T00:00Z. This is that time in minutes since the epoch. */
const START_MINUTE = Date.parse('2026-01-01T00:00:00Z') / 60_000;

async function setup(more: object = {}, hosts = 1, schedule = '* * * * *') {
  const world = await HeartbeatWorld.start(1, { hosts });
  const until = <T>(work: Promise<T>) => world.clock.until(work);
  await until(world.api.create(cronJob(schedule, more)));
  const get = async () => (await until(world.api.get('cronjobs', 'tick'))) as any;
  const jobs = async () => (await until(world.api.list('jobs', { namespace: 'default' }))).items as any[];
  /** Returns the scheduled minute of each Job, and whether it is complete. */
  const minutes = async () =>
    (await jobs()).map(({ metadata, status }) => {
      const [, minute] = /^tick-(\d+)$/.exec(metadata.name)!;
      return `${Number(minute) - START_MINUTE}${status.completionTime ? ' done' : ''}`;
    });
  const patch = (spec: object) => until(world.api.patch('cronjobs', 'tick', { spec }));
  /** Makes all running pods succeed. */
  const succeed = async () => {
    for (const agent of world.agents.values()) {
      for (const [uid, pod] of agent.running) {
        agent.running.delete(uid);
        await until(agent.report(pod, { phase: 'Succeeded' }));
      }
    }
    await world.advanceSeconds(2);
  };
  return { world, until, get, jobs, minutes, patch, succeed };
}

test('creates one Job per scheduled time, named by the minute, and applies the history limit', async () => {
  const { world, get, jobs, minutes, succeed } = await setup({ successfulJobsHistoryLimit: 2 });
  await world.advanceSeconds(MINUTE + 3);
  expect(await minutes()).toEqual(['1']);
  const [first] = await jobs();
  const { metadata, status } = await get();
  expect(first.metadata.ownerReferences[0]).toMatchObject({
    kind: 'CronJob',
    uid: metadata.uid,
    controller: true,
  });
  expect(status).toEqual({
    active: [
      {
        apiVersion: 'batch/v1',
        kind: 'Job',
        namespace: 'default',
        name: first.metadata.name,
        uid: first.metadata.uid,
      },
    ],
    lastScheduleTime: '2026-01-01T00:01:00Z',
  });
  for (let minute = 1; minute < 4; minute += 1) {
    await succeed();
    await world.advanceSeconds(MINUTE - 2);
  }
  expect(await minutes()).toEqual(['2 done', '3 done', '4']);
  expect((await get()).status.lastSuccessfulTime).toMatch(/^2026-01-01T00:03:0/);
  expect(await world.events('SuccessfulCreate')).toContain(`Created job tick-${START_MINUTE + 4}`);
  expect(await world.events('SawCompletedJob')).toContain(
    `Saw completed job: tick-${START_MINUTE + 3}, condition: Complete`,
  );
});

test.each([
  ['Allow', ['1', '2', '3']],
  ['Forbid', ['1']],
  ['Replace', ['3']],
])('applies concurrencyPolicy %s while a Job is running', async (concurrencyPolicy, running) => {
  const { world, minutes, succeed } = await setup({ concurrencyPolicy });
  await world.advanceSeconds(3 * MINUTE + 5);
  expect(await minutes()).toEqual(running);
  await succeed();
  // Missed times result in one Job, as soon as the policy allows it.
  const caughtUp =
    concurrencyPolicy === 'Forbid' ? ['1 done', '3'] : running.map((minute) => `${minute} done`);
  expect(await minutes()).toEqual(caughtUp);
  expect(await world.events('MissingJob')).toEqual([]);
});

test('runs one Job for the times missed while suspended, unless startingDeadlineSeconds has passed', async () => {
  const { world, minutes, patch } = await setup({ suspend: true });
  await world.advanceSeconds(3 * MINUTE + 30);
  expect(await minutes()).toEqual([]);
  await patch({ suspend: false });
  await world.advanceSeconds(3);
  expect(await minutes()).toEqual(['3']);
  await patch({ suspend: true, startingDeadlineSeconds: 10 });
  await world.advanceSeconds(2 * MINUTE);
  await patch({ suspend: false });
  await world.advanceSeconds(3);
  expect(await minutes()).toEqual(['3']);
  await world.advanceSeconds(MINUTE);
  expect(await minutes()).toEqual(['3', '6']);
});

test('does not recreate a deleted Job, and applies a new schedule immediately', async () => {
  const { world, until, jobs, minutes, patch } = await setup();
  await world.advanceSeconds(MINUTE + 3);
  await until(world.api.delete('jobs', (await jobs())[0].metadata.name));
  await world.advanceSeconds(20);
  expect(await minutes()).toEqual([]);
  await patch({ schedule: '*/5 * * * *' });
  await world.advanceSeconds(3 * MINUTE);
  expect(await minutes()).toEqual([]);
  await world.advanceSeconds(MINUTE);
  expect(await minutes()).toEqual(['5']);
  expect(await world.events('MissingJob')).toEqual([`Active job went missing: tick-${START_MINUTE + 1}`]);
});

test('creates exactly one Job per scheduled time across host partitions', async () => {
  const { world, minutes } = await setup({}, 3);
  for (const host of ['h1', 'h2', 'h3']) {
    await world.advanceSeconds(MINUTE - 10);
    world.partition(host);
    await world.advanceSeconds(MINUTE);
    world.heal(host);
    await world.advanceSeconds(10);
  }
  expect(await minutes()).toEqual(['1', '2', '3', '4', '5', '6']);
});

test('deleting a CronJob deletes its Jobs and their pods', async () => {
  const { world, until, jobs } = await setup();
  await world.advanceSeconds(MINUTE + 3);
  await until(world.api.delete('cronjobs', 'tick'));
  await world.advanceSeconds(5);
  expect([await jobs(), (await until(world.api.list('pods', { namespace: 'default' }))).items]).toEqual([
    [],
    [],
  ]);
});

test('@every counts from the last run, and Jobs get their defaults only when they are created', async () => {
  const { world, get, jobs, minutes, patch } = await setup({}, 1, '@every 2m');
  expect(Object.keys((await get()).spec.jobTemplate.spec)).toEqual(['template']);
  await world.advanceSeconds(MINUTE);
  await patch({ jobTemplate: { spec: { parallelism: 3 } } });
  await world.advanceSeconds(3 * MINUTE + 10);
  expect(await minutes()).toEqual(['2', '4']);
  const [{ spec, status }] = await jobs();
  expect([spec.completions, spec.backoffLimit, status.active]).toEqual([undefined, 6, 3]);
});

test('records one Warning Event for a schedule that matches no date', async () => {
  const { world, until } = await setup({}, 1, '0 4 30 2 *');
  await world.advanceSeconds(5);
  const { items } = await until(
    world.api.list('events', { namespace: 'default', fieldSelector: 'type=Warning' }),
  );
  expect(items).toMatchObject([{ reason: 'InvalidSchedule', count: 1, involvedObject: { name: 'tick' } }]);
});
