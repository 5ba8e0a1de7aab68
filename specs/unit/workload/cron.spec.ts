// CronJobs over the whole conversation: at each time one Job, whoever holds them, and what becomes of the Jobs.
import { BeatingWorld } from '../../support/beating-world.ts';
import { cronJob } from '../../support/workloads.ts';

const MINUTE = 60;
/** The world begins at midnight of 2026-01-01, UTC; its minutes since the epoch. */
const FIRST = Date.parse('2026-01-01T00:00:00Z') / 60_000;

async function scene(more: object = {}, hosts = 1, schedule = '* * * * *') {
  const world = await BeatingWorld.start(1, { hosts });
  const until = <T>(work: Promise<T>) => world.clock.until(work);
  await until(world.api.create(cronJob(schedule, more)));
  const get = async () => (await until(world.api.get('cronjobs', 'tick'))) as any;
  const jobs = async () => (await until(world.api.list('jobs', { namespace: 'default' }))).items as any[];
  /** The minutes that Jobs are for, and what has become of them. */
  const minutes = async () =>
    (await jobs()).map(({ metadata, status }) => {
      const [, minute] = /^tick-(\d+)$/.exec(metadata.name)!;
      return `${Number(minute) - FIRST}${status.completionTime ? ' done' : ''}`;
    });
  const patch = (spec: object) => until(world.api.patch('cronjobs', 'tick', { spec }));
  /** All pods that run succeed. */
  const succeed = async () => {
    for (const agent of world.agents.values()) {
      for (const [uid, pod] of agent.running) {
        agent.running.delete(uid);
        await until(agent.report(pod, { phase: 'Succeeded' }));
      }
    }
    await world.pass(2);
  };
  return { world, until, get, jobs, minutes, patch, succeed };
}

test('a Job at each time, called by the minute; of those that are done the last ones stay', async () => {
  const { world, get, jobs, minutes, succeed } = await scene({ successfulJobsHistoryLimit: 2 });
  await world.pass(MINUTE + 3);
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
    await world.pass(MINUTE - 2);
  }
  expect(await minutes()).toEqual(['2 done', '3 done', '4']);
  expect((await get()).status.lastSuccessfulTime).toMatch(/^2026-01-01T00:03:0/);
  expect(await world.events('SuccessfulCreate')).toContain(`Created job tick-${FIRST + 4}`);
});

test.each([
  ['Allow', ['1', '2', '3']],
  ['Forbid', ['1']],
  ['Replace', ['3']],
])('%s: what becomes of the next one while one runs', async (concurrencyPolicy, running) => {
  const { world, minutes, succeed } = await scene({ concurrencyPolicy });
  await world.pass(3 * MINUTE + 5);
  expect(await minutes()).toEqual(running);
  await succeed();
  // What was missed is made up for once, as soon as it may be.
  const caughtUp =
    concurrencyPolicy === 'Forbid' ? ['1 done', '3'] : running.map((minute) => `${minute} done`);
  expect(await minutes()).toEqual(caughtUp);
});

test('times that pass while it is suspended are made up for by one Job, unless it is too late', async () => {
  const { world, minutes, patch } = await scene({ suspend: true });
  await world.pass(3 * MINUTE + 30);
  expect(await minutes()).toEqual([]);
  await patch({ suspend: false });
  await world.pass(3);
  expect(await minutes()).toEqual(['3']);
  await patch({ suspend: true, startingDeadlineSeconds: 10 });
  await world.pass(2 * MINUTE);
  await patch({ suspend: false });
  await world.pass(3);
  expect(await minutes()).toEqual(['3']);
  await world.pass(MINUTE);
  expect(await minutes()).toEqual(['3', '6']);
});

test('one that is deleted is not made anew, and a new schedule counts at once', async () => {
  const { world, until, jobs, minutes, patch } = await scene();
  await world.pass(MINUTE + 3);
  await until(world.api.delete('jobs', (await jobs())[0].metadata.name));
  await world.pass(20);
  expect(await minutes()).toEqual([]);
  await patch({ schedule: '*/5 * * * *' });
  await world.pass(3 * MINUTE);
  expect(await minutes()).toEqual([]);
  await world.pass(MINUTE);
  expect(await minutes()).toEqual(['5']);
});

test('hosts that die or are away leave each time its one Job', async () => {
  const { world, minutes } = await scene({}, 3);
  for (const host of ['h1', 'h2', 'h3']) {
    await world.pass(MINUTE - 10);
    world.lose(host);
    await world.pass(MINUTE);
    world.find(host);
    await world.pass(10);
  }
  expect(await minutes()).toEqual(['1', '2', '3', '4', '5', '6']);
});

test('who deletes it takes its Jobs and their pods along', async () => {
  const { world, until, jobs } = await scene();
  await world.pass(MINUTE + 3);
  await until(world.api.delete('cronjobs', 'tick'));
  await world.pass(5);
  expect([await jobs(), (await until(world.api.list('pods', { namespace: 'default' }))).items]).toEqual([
    [],
    [],
  ]);
});

test('@every counts from the last run, and Jobs get their defaults only when they are created', async () => {
  const { world, get, jobs, minutes, patch } = await scene({}, 1, '@every 2m');
  expect(Object.keys((await get()).spec.jobTemplate.spec)).toEqual(['template']);
  await world.pass(MINUTE);
  await patch({ jobTemplate: { spec: { parallelism: 3 } } });
  await world.pass(3 * MINUTE + 10);
  expect(await minutes()).toEqual(['2', '4']);
  const [{ spec, status }] = await jobs();
  expect([spec.completions, spec.backoffLimit, status.active]).toEqual([undefined, 6, 3]);
});
