// One pod cannot use up the memory or the connections of its node's NATS proxy.
import { EventEmitter } from 'node:events';
import { Duplex } from 'node:stream';
import { Connection } from '../../../drivers/network/nats-isolation/connection.ts';
import { PodRecord } from '../../../drivers/network/nats-isolation/pod-record.ts';
import { IsolationProxy } from '../../../drivers/network/nats-isolation/proxy.ts';
import { patternOf } from '../../../drivers/network/nats-isolation/rules.ts';
import { PodListeners } from '../../../drivers/network/pod-listeners.ts';

const REFUSED = Buffer.from('PUB a 0\r\n\r\n'.repeat(5_000));

function connect(record: PodRecord, reads: boolean) {
  const pod = new Duplex({ read() {}, write: (_, __, done) => reads && done() });
  const socket = new Duplex({ read() {}, write: (_, __, done) => done() });
  const grant = { inbox: 'in.', publish: patternOf(['b']), subscribe: patternOf(), isInboxOnly: false };
  const line = Buffer.from('PING\r\n');
  const gate = { greeting: () => line, logIn: () => ({ record, grant, line }) };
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
  const accepted = Array.from({ length: 253 }, (_, index) => {
    let count = 0;
    for (let tried = 0; tried < (index < 16 ? 257 : 9); tried += 1) {
      const socket = Object.assign(new EventEmitter(), {
        remoteAddress: `10.9.0.${index + 2}`,
        destroy() {},
      });
      (listeners as any).accept(socket, '10.9.0.0/24', () => (count += 1));
    }
    return count;
  });
  expect([Math.max(...accepted), Math.min(...accepted)]).toEqual([256, 8]);
  expect(listeners.sockets.size).toBeLessThanOrEqual(4_096);
});

test('releasing the pods that are gone reads no counters', () => {
  const proxy = new IsolationProxy();
  for (const pod of ['kept', 'gone']) (proxy as any).records.set(pod, new PodRecord(() => {}));
  const read = jest.spyOn(PodRecord.prototype, 'read');
  proxy.retain(['kept']);
  expect(read).not.toHaveBeenCalled();
  expect([...proxy.traffic().keys()]).toEqual(['kept']);
});
