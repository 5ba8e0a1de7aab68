// The Warnings of a node agent that have ended, although no success of their source follows them.
import { currentWarnings } from '../../../schemas/diagnosis/warnings.ts';
import type { Event } from '../../../schemas/event.ts';
import type { KubeObject } from '../../../schemas/object.ts';

const metadata = { name: 'web', uid: 'u1' };

/** Each event is as in `Warning Failed`, oldest first. */
function reasonsFor(kind: string, more: object, ...events: string[]): string[] {
  const recorded = events.map((text, second) => {
    const [type, reason] = text.split(' ');
    const lastTimestamp = `2026-01-01T12:00:0${second}Z`;
    return {
      metadata,
      involvedObject: metadata,
      type,
      reason,
      lastTimestamp,
      source: { component: 'kubelet' },
    };
  });
  const object: KubeObject = { apiVersion: 'v1', kind, metadata, ...more };
  const nowMs = Date.parse('2026-01-01T12:01:00Z');
  return currentWarnings(object, recorded as unknown as Event[], nowMs).map(({ reason }) => reason);
}

test.each([
  ['Node', 'ServiceRulesFailed', 'ServicesUnavailable'],
  ['Node', 'NameServerFailed', 'DNSUnavailable'],
  ['Pod', 'ResizeDeferred', 'PodResizePending'],
  ['Pod', 'ResizeInfeasible', 'PodResizePending'],
  ['Pod', 'ResizeError', 'PodResizeInProgress'],
])("a %s's %s lasts as long as its condition %s", (kind, reason, type) => {
  const whileIt = (status: string) =>
    reasonsFor(kind, { status: { conditions: [{ type, status }] } }, `Warning ${reason}`);
  expect([whileIt('True'), whileIt('False')]).toEqual([[reason], []]);
});

test('PortNotLed lasts as long as the Service has such a port', () => {
  const withPort = (protocol: string) =>
    reasonsFor('Service', { spec: { ports: [{ port: 9, protocol }] } }, 'Warning PortNotLed');
  expect([withPort('SCTP'), withPort('TCP')]).toEqual([['PortNotLed'], []]);
});

test('rules that were restored are no problem', () => {
  expect(reasonsFor('Node', {}, 'Warning ServiceRulesRestored')).toEqual([]);
});

test('the end of a port conflict ends no other Warning', () => {
  const events = ['Warning AddressNotAnnounced', 'Warning PortConflict', 'Normal PortConflictResolved'];
  expect(reasonsFor('Service', {}, ...events)).toEqual(['AddressNotAnnounced']);
  expect(reasonsFor('Service', {}, ...events.slice(1), 'Warning PortConflict')).toEqual(['PortConflict']);
});
