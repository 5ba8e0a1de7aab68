// Which counts of a pod's NATS traffic are a problem, and what is said when there are none to read.
import { formatSubject } from '../../../cli/why-subject.ts';
import { diagnoseSubject } from '../../../schemas/diagnosis/subject.ts';
import { trafficProblem } from '../../../schemas/diagnosis/traffic.ts';
import { consumer, podTraffic, subscription } from '../../support/scripted-traffic.ts';

const NOW = 1_000_000;
const metadata = { namespace: 'default', name: 'web' };
const pod: any = { kind: 'Pod', metadata, spec: { serviceAccountName: 'web' }, status: { phase: 'Running' } };
const metrics = (nats?: object) => [{ metadata, timestamp: new Date(NOW).toISOString(), nats }];
const objectsOf = (lists: any) => ({ list: (kind: string) => (kind in lists ? lists[kind] : []) });
const serves = (subject: string, given: object, totals = {}) => ({
  subscriptions: [{ ...subscription(subject, given), ...totals }],
});
const works = (given: object) => ({ consumers: [consumer('ORDERS/booker', given)] });
const SILENT = { requests: 20, unanswered: 20 };
const BUSY = { failedAt: NOW - 20_000, succeededAt: NOW - 5_000 };

test.each([
  ['answers some requests', serves('a', { requests: 20, unanswered: 18, queue: undefined }), undefined],
  ['rarely answers', serves('a', SILENT, { replies: 10, unanswered: 500 }), undefined],
  ['listens to what a stream stores', serves('orders.*', SILENT), undefined],
  ['has never answered', serves('a', SILENT), 'RequestsFailing'],
  ['has hung', serves('a', SILENT, { replies: 900, queue: undefined }), 'RequestsFailing'],
  [
    'has hung for long',
    serves('a', SILENT, { replies: 10, unanswered: 500, unansweredInRow: 500 }),
    'RequestsFailing',
  ],
  ['has inherited two redeliveries', works({ deliveries: 2, redeliveries: 2 }), undefined],
  ['reports progress', works({ deliveries: 9, redeliveries: 8, ...BUSY }), undefined],
  ['reports progress and naks', works({ deliveries: 9, naks: 8, ...BUSY }), 'NothingAcknowledged'],
  ['drops its messages', works({ deliveries: 3, redeliveries: 2 }), 'NothingAcknowledged'],
])('a pod that %s', (_, traffic, reason) => {
  const NatsStream = [{ metadata, spec: { subjects: ['orders.>'] } }];
  const objects = objectsOf({ PodMetrics: metrics(podTraffic(traffic)), NatsStream });
  expect(trafficProblem(pod, objects)?.reason).toBe(reason);
});

test.each([
  [
    { PodMetrics: metrics() },
    'No pod is known to serve "a".\nThe NATS traffic of 1 pod is unknown: its node did not report it.\n',
  ],
  [
    { ServiceAccount: undefined },
    'No pod serves "a".\nA ServiceAccount may allow it: you may not list them.\n',
  ],
])('why on a subject says what it could not read: %j', (lists, text) => {
  const found = diagnoseSubject('a', ['default'], objectsOf({ Pod: [pod], ...lists }));
  expect(formatSubject({ subject: 'a', ...found }, String)).toBe(text);
});
