// One pod cannot use up the memory or the connections of its node's NATS proxy.
import { EventEmitter } from 'node:events';
import { Duplex } from 'node:stream';
import { Connection } from '../../../drivers/network/nats-isolation/connection.ts';
import { PodRecord } from '../../../drivers/network/nats-isolation/pod-record.ts';
import { IsolationProxy } from '../../../drivers/network/nats-isolation/proxy.ts';
import { patternOf } from '../../../drivers/network/nats-isolation/rules.ts';
import { ServerWatch } from '../../../drivers/network/nats-isolation/server-watch.ts';
import { Turns } from '../../../drivers/network/nats-isolation/turns.ts';
import { PodListeners } from '../../../drivers/network/pod-listeners.ts';
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';

const REFUSED = Buffer.from('PUB a 0\r\n\r\n'.repeat(5_000));

function connect(record: PodRecord, reads: boolean) {
  const pod = new Duplex({ read() {}, write: (_, __, done) => reads && done() });
  const socket = new Duplex({ read() {}, write: (_, __, done) => done() });
  const grant = { inbox: 'in.', publish: patternOf(['b']), subscribe: patternOf(), isInboxOnly: false };
  const line = Buffer.from('PING\r\n');
  const clock = new ManualClock();
  const watch = new ServerWatch(clock, async () => 'none');
  const gate = {
    watch,
    greeting: () => line,
    logIn: () => ({ record, turns: new Turns(clock), grant, line }),
  };
  new Connection(pod as any, { socket, info: { max_payload: 100 } } as any, gate);
  pod.emit('data', Buffer.from('CONNECT {}\r\n'));
  pod.emit('data', REFUSED);
  return pod;
}

test.each([false, true])('unread refusals are limited for the pod (it reads: %s)', async (reads) => {
  const record = new PodRecord(() => {});
  const pods: Duplex[] = [];
  for (let count = 0; count < 24; count += 1) {
    pods.push(connect(record, reads));
    await new Promise(setImmediate);
  }
  expect(pods.filter((pod) => !pod.destroyed)).toHaveLength(reads ? 24 : 13);
  for (const pod of pods) pod.destroy();
  await new Promise(setImmediate);
  expect(record.heldBytes).toBe(0);
});

test('each pod of a node gets 8 connections, however many the others have taken', () => {
  const listeners = new PodListeners();
  const refusals = new Set<string>();
  listeners.onRefusal = (_, reason) => refusals.add(reason);
  const accepted = Array.from({ length: 253 }, (_, index) => {
    let count = 0;
    for (let tried = 0; tried < (index < 16 ? 257 : 9); tried += 1) {
      const socket = Object.assign(new EventEmitter(), {
        remoteAddress: `10.9.0.${index + 2}`,
        writable: true,
        write() {},
        end() {},
      });
      (listeners as any).accept(socket, '10.9.0.0/24', () => (count += 1));
    }
    return count;
  });
  expect([Math.max(...accepted), Math.min(...accepted)]).toEqual([256, 8]);
  expect([...refusals]).toEqual([
    'maximum connections exceeded: a pod may have 256 connections to NATS',
    'maximum connections exceeded: a pod may have 8 connections to NATS while its node has 2048 or more',
  ]);
  expect(listeners.sockets.size).toBeLessThanOrEqual(4_096);
});

test('releasing the pods that are gone reads no counters', () => {
  const proxy = new IsolationProxy();
  for (const pod of ['kept', 'gone'])
    (proxy as any).pods.set(pod, { record: new PodRecord(() => {}), connections: new Map() });
  const read = jest.spyOn(PodRecord.prototype, 'read');
  proxy.retain(['kept']);
  expect(read).not.toHaveBeenCalled();
  expect([...proxy.traffic().keys()]).toEqual(['kept']);
});
