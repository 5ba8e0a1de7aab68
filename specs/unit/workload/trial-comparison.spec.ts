// What a trial concludes from the counts of one old pod and the new one.
import { assess, compare, NO_COMPARISON } from '../../../actors/workload/deployment/trial/comparison.ts';
import { workOf } from '../../../actors/workload/deployment/trial/work.ts';
import type { PodTraffic } from '../../../schemas/protocols/nats-traffic.ts';
import { consumer, podTraffic, subscription } from '../../support/scripted-traffic.ts';

type Script = (second: number) => Partial<PodTraffic>;

/** The reason of the first fault in a minute of readings, of which the last is final. */
function faultOf(old: Script, fresh: Script): string | undefined {
  let comparison = NO_COMPARISON;
  for (let second = 0; second <= 60; second += 1) {
    const counts = new Map([
      ['old', podTraffic(old(second))],
      ['new', podTraffic(fresh(second))],
    ]);
    comparison = compare(comparison, workOf(counts), 'new', 1_000);
    const { fault } = assess(comparison, second === 60);
    if (fault) return fault.reason;
  }
  return undefined;
}

const worker = (counts: object) => ({ consumers: [consumer('ORDERS/work', { ackMs: 5, ...counts })] });
const acking: Script = (second) => worker({ deliveries: 10 * second, acks: 10 * second });
const serving = (requests: number, errors = 0) => subscription('prices.get', { requests, errors });

test('the new pod is charged with the naks of its own messages, and not with those of redeliveries', () => {
  const naks = (second: number) => ({ deliveries: 10 * second, naks: 10 * second });
  expect(faultOf(acking, (second) => worker(naks(second)))).toBe('WorkFailed');
  expect(faultOf(acking, (second) => worker({ ...naks(second), redeliveries: 10 * second }))).toBeUndefined();
});

test('messages that the old pod lost long ago do not give a hanging pod more time', () => {
  const lossy: Script = (second) => worker({ deliveries: 9_000 + 10 * second, acks: 1_000 + 10 * second });
  expect(faultOf(lossy, (second) => worker({ deliveries: 10 * second }))).toBe('WorkUnanswered');
});

test('a watcher and a subscription that only listens owe nothing', () => {
  const script: Script = (second) => ({
    subscriptions: [serving(second), subscription('audit', { requests: 50 * second, replies: 0 })],
    consumers: [consumer('KV_prices/abc', { deliveries: 50 * second })],
  });
  expect(faultOf(script, script)).toBeUndefined();
});

test('counts that start again are no work, and hide no failure', () => {
  const restarted =
    (failsFrom: number): Script =>
    (second) => {
      const requests = 10 * (second % 30);
      const errors = Math.max(0, 10 * (second - failsFrom));
      return {
        since: Math.floor(second / 30),
        subscriptions: [serving(requests, Math.min(requests, errors))],
      };
    };
  expect(faultOf(restarted(Infinity), restarted(Infinity))).toBeUndefined();
  expect(faultOf(restarted(Infinity), restarted(30))).toBe('WorkFailed');
});

test('with little traffic, a pod may get none, but must have subscribed', () => {
  const rare: Script = (second) => ({ subscriptions: [serving(Math.floor(second / 25))] });
  expect(faultOf(rare, () => ({ subscriptions: [serving(0)] }))).toBeUndefined();
  expect(faultOf(rare, () => ({}))).toBe('NoWorkDone');
});
