// create, get and describe for Jobs and CronJobs. The expected output is kubectl's for the same commands.

import { parse } from 'yaml';
import { describeCronJob, describeJob } from '../../../cli/describe/job.ts';
import { DescribeWriter } from '../../../cli/describe/writer.ts';
import { columnsOf } from '../../../schemas/columns/columns.ts';
import { findKind } from '../../../schemas/kinds.ts';
import { cronJob, job } from '../../support/workloads.ts';
import { NOW_MS } from './objects.ts';
import { Rig } from './rig.ts';

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
});
afterAll(() => rig.stop());

const out = async (line: string) => {
  const { code, out: text, err } = await rig.run(line);
  return code === 0 ? text : `${code} ${err}`;
};

test('create job generates the same Job as kubectl', async () => {
  expect(parse(await out('create job sum --image=busybox --dry-run=client -o yaml -- expr 1 + 1'))).toEqual({
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: 'sum' },
    spec: {
      template: {
        spec: {
          containers: [{ name: 'sum', image: 'busybox', command: ['expr', '1', '+', '1'] }],
          restartPolicy: 'Never',
        },
      },
    },
  });
  expect(await out('create job sum')).toMatch(/^1 error: either --image or --from must be specified/);
  expect(await out('create job sum --image=busybox')).toBe('job.batch/sum created\n');
  expect(await out('get jobs')).toMatch(/^NAME +STATUS +COMPLETIONS +DURATION +AGE\nsum +Running +0\/1 +/);
  rig.logs = () => ['2\n'];
  expect(await out('logs job/sum')).toBe('2\n');
  expect(await out('delete job sum')).toBe('job.batch "sum" deleted\n');
});

test('create cronjob generates a CronJob, and create job --from runs it manually', async () => {
  const generated = parse(
    await out('create cronjob tick --image=busybox --schedule=@daily --dry-run=client -o yaml'),
  );
  expect(generated.spec).toEqual({
    schedule: '@daily',
    jobTemplate: {
      metadata: { name: 'tick' },
      spec: {
        template: { spec: { containers: [{ name: 'tick', image: 'busybox' }], restartPolicy: 'OnFailure' } },
      },
    },
  });
  expect(await out('create cronjob tick --image=busybox')).toMatch(
    /^1 error: required flag\(s\) "schedule" not set/,
  );
  expect(await out('create cronjob tick --image=busybox --schedule=@daily')).toBe(
    'cronjob.batch/tick created\n',
  );
  expect(await out('get cj')).toMatch(
    /^NAME +SCHEDULE +TIMEZONE +SUSPEND +ACTIVE +LAST SCHEDULE +AGE\ntick +@daily +<none> +False +0 +<none> +\d+s\n$/,
  );
  expect(await out('create job now --from=pods/tick')).toBe('1 error: from must be an existing cronjob\n');
  expect(await out('create job now --from=cronjob/tick')).toBe('job.batch/now created\n');
  const { metadata, spec } = (await rig.client.get('jobs', 'now')) as any;
  expect(metadata.annotations).toEqual({ 'cronjob.kubernetes.io/instantiate': 'manual' });
  expect(metadata.ownerReferences).toMatchObject([{ kind: 'CronJob', name: 'tick', controller: true }]);
  expect(spec.template.spec.containers[0].image).toBe('busybox');
  expect(await out('delete cronjob tick')).toBe('cronjob.batch "tick" deleted\n');
});

const times = { startTime: '2026-01-01T11:00:01Z', completionTime: '2026-01-01T11:01:01Z' };

test.each<[string, object, object, string]>([
  ['Running 0/1', {}, {}, ''],
  ['Running 1/1 of 3', { parallelism: 3 }, { succeeded: 1, startTime: '2026-01-01T11:59:00Z' }, '60s'],
  ['Suspended 0/4', { completions: 4 }, { conditions: [{ type: 'Suspended', status: 'True' }] }, ''],
  [
    'Complete 4/4',
    { completions: 4 },
    { ...times, succeeded: 4, conditions: [{ type: 'Complete', status: 'True' }] },
    '60s',
  ],
  [
    'Failed 0/1',
    {},
    {
      conditions: [
        { type: 'FailureTarget', status: 'True' },
        { type: 'Failed', status: 'True' },
      ],
    },
    '',
  ],
])('get jobs shows the status and completions %s', (expectedCells, spec, status, duration) => {
  const object = { ...job(spec), status };
  const cells = columnsOf(findKind('jobs')!, false).map(({ cell }) => cell(object, NOW_MS));
  expect([`${cells[1]} ${cells[2]}`, cells[3]]).toEqual([expectedCells, duration]);
});

test('describe job prints the same text as kubectl', () => {
  const owner = { apiVersion: 'batch/v1', kind: 'CronJob', name: 'nightly', uid: 'c', controller: true };
  const sizes = {
    completions: 5,
    parallelism: 2,
    completionMode: 'Indexed',
    suspend: false,
    backoffLimit: 6,
  };
  const object: any = job({ ...sizes, activeDeadlineSeconds: 90, ttlSecondsAfterFinished: 60 });
  object.metadata = { ...object.metadata, annotations: { note: 'x' }, ownerReferences: [owner] };
  object.spec.selector = { matchLabels: { a: 'b' } };
  object.status = { ...times, active: 1, ready: 1, succeeded: 3, failed: 2, completedIndexes: '0-2' };
  const page = new DescribeWriter({ nowMs: NOW_MS, utcOffsetMinutes: () => 0 });
  describeJob(page, object, []);
  expect(page.toString()).toBe(`Name:                        sum
Namespace:                   default
Selector:                    a=b
Labels:                      <none>
Annotations:                 note: x
Controlled By:               CronJob/nightly
Parallelism:                 2
Completions:                 5
Completion Mode:             Indexed
Suspend:                     false
Backoff Limit:               6
TTL Seconds After Finished:  60
Start Time:                  Thu, 01 Jan 2026 11:00:01 +0000
Completed At:                Thu, 01 Jan 2026 11:01:01 +0000
Duration:                    60s
Active Deadline Seconds:     90s
Pods Statuses:               1 Active (1 Ready) / 3 Succeeded / 2 Failed
Completed Indexes:           0-2
Pod Template:
  Labels:  <none>
  Containers:
   main:
    Image:         busybox
    Port:          <none>
    Host Port:     <none>
    Environment:   <none>
    Mounts:        <none>
  Volumes:         <none>
  Node-Selectors:  <none>
  Tolerations:     <none>
Events:            <none>
`);
});

test('describe cronjob prints the same text as kubectl', () => {
  const more = {
    timeZone: 'Europe/Berlin',
    concurrencyPolicy: 'Forbid',
    suspend: false,
    startingDeadlineSeconds: 100,
  };
  const kept = { successfulJobsHistoryLimit: 3, failedJobsHistoryLimit: 1 };
  const work = { parallelism: 2, completions: 3, activeDeadlineSeconds: 90 };
  const object: any = cronJob('0 3 * * *', { ...more, ...kept }, work);
  object.status = {
    lastScheduleTime: '2026-01-01T00:01:01Z',
    active: [{ name: 'tick-1' }, { name: 'tick-2' }],
  };
  const page = new DescribeWriter({ nowMs: NOW_MS, utcOffsetMinutes: () => 0 });
  describeCronJob(page, object, []);
  expect(page.toString()).toBe(`Name:                          tick
Namespace:                     default
Labels:                        <none>
Annotations:                   <none>
Schedule:                      0 3 * * *
Concurrency Policy:            Forbid
Suspend:                       False
Time Zone:                     Europe/Berlin
Successful Job History Limit:  3
Failed Job History Limit:      1
Starting Deadline Seconds:     100s
Selector:                      <unset>
Parallelism:                   2
Completions:                   3
Active Deadline Seconds:       90s
Pod Template:
  Labels:  <none>
  Containers:
   main:
    Image:           busybox
    Port:            <none>
    Host Port:       <none>
    Environment:     <none>
    Mounts:          <none>
  Volumes:           <none>
  Node-Selectors:    <none>
  Tolerations:       <none>
Last Schedule Time:  Thu, 01 Jan 2026 00:01:01 +0000
Active Jobs:         tick-1, tick-2
Events:              <none>
`);
});
