// The pure parts of the demo: the comparison of the machine before and after, and the formatting of messages.

import { diffComputerState, parseRuleset } from '../../../cli/demo/computer-state.ts';
import { formatMessageLog, summarizeMessage } from '../../../cli/demo/message-log.ts';
import { pageTitle } from '../../../cli/demo/page.ts';
import { encode } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';

const message = (subject: string, body: object, from?: string): Message => ({
  subject,
  data: encode(body),
  headers: from === undefined ? {} : { 'Troupe-From': from },
  reply: undefined,
  respond: () => {},
});

test.each<[Message, string]>([
  [message('troupe.t.api.apply.pods.default.web', {}, 'client'), 'you → pod web: apply'],
  [
    message('troupe.t.node.n1.offer', { name: 'web' }, 'pods.default.web'),
    'pod web → node n1: reserve resources',
  ],
  [
    message(
      'troupe.t.node.n1.run',
      { pod: { metadata: { name: 'web' }, spec: { containers: [{ image: 'nginx' }] } } },
      'pods.default.web',
    ),
    'pod web → node n1: run: nginx',
  ],
  [
    message(
      'troupe.t.mail.3.pods.default.web',
      {
        type: 'node.reported',
        status: {
          phase: 'Pending',
          podIP: '10.0.0.2',
          containerStatuses: [{ state: { waiting: { reason: 'ErrImagePull' } } }],
        },
      },
      'node/n1',
    ),
    'node n1 → pod web: reports Pending, 10.0.0.2, ErrImagePull',
  ],
  [message('troupe.t.fact.pods.default.web.ready', {}), 'pod web → subscribers: fact: ready'],
  [
    message('troupe.t.mail.3.endpoints.default.web', { type: 'actor.reconcile' }, 'pods.default.a'),
    'pod a → endpoints web: actor.reconcile',
  ],
  [
    message(
      'troupe.t.from.n1.mail.3.persistentvolumes._.pvc-012f975c-4076',
      { type: 'volume.attach' },
      'node/n1',
    ),
    'node n1 → volume pvc-012f975c…: volume.attach',
  ],
])('formats a message: %#', (given, expected) => {
  const line = summarizeMessage(given)!;
  expect(`${line.from} → ${line.to}: ${line.description}`).toBe(expected);
});

test.each([
  message('troupe.t.beat.n1', { node: 'n1' }),
  message('troupe.t.api.get.pods.default.web', {}),
  message('troupe.t.from.n1.fact.pods.default.web.pulling', {}),
])('ignores heartbeats, reads and facts that are published again: %#', (given) => {
  expect(summarizeMessage(given)).toBeUndefined();
});

test('aligns lines and counts repeats', () => {
  const line = (atMs: number, description: string) => ({ atMs, from: 'you', to: 'the API', description });
  expect(formatMessageLog([line(500, 'a'), line(510, 'a'), line(520, 'a'), line(1_512, 'b')])).toEqual([
    '   0.50 s  you → the API  a (3 times)',
    '   1.51 s  you → the API  b',
  ]);
});

test('lists nftables rules by table and chain, without counters and empty chains', () => {
  const ruleset = `table ip nat {
\tchain POSTROUTING {
\t\ttype nat hook postrouting priority srcnat; policy accept;
\t\tip saddr 10.0.0.0/24 counter packets 5 bytes 300 masquerade
\t}
\tchain EMPTY {
\t}
}
`;
  expect(parseRuleset(ruleset)).toEqual(['table ip nat chain POSTROUTING: ip saddr 10.0.0.0/24 masquerade']);
});

test('reports resources that were added or removed', () => {
  const before = { link: ['lo', 'eth0'], mount: ['/'] };
  expect(diffComputerState(before, { link: ['lo', 'cni0'], mount: ['/'] })).toEqual([
    { resourceType: 'link', name: 'cni0', change: 'left' },
    { resourceType: 'link', name: 'eth0', change: 'gone' },
  ]);
  expect(diffComputerState(before, before)).toEqual([]);
});

test("extracts a page's title", () => {
  expect(pageTitle({ status: 200, server: '', body: '<title>\n Welcome  you</title>' })).toBe('Welcome you');
});
