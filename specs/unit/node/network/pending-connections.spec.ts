// Detects, from the kernel's socket and conntrack tables, connections that a pod has not accepted yet.
import {
  hasDroppedClients,
  hasUnacceptedConnections,
  parseListenDrops,
} from '../../../../drivers/network/real-pending-connections.ts';

const HEAD =
  '  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n';
const socket = (remote: string, state: string, received: string) =>
  `${HEAD}   0: 0200F40A:1F90 ${remote} ${state} 00000000:${received} 00:00000000 00000000     0        0 1 1\n`;

test.each([
  ['an empty accept queue', socket('00000000:0000', '0A', '00000000'), false],
  ['two in the accept queue', socket('00000000:0000', '0A', '00000002'), true],
  ['a half-open connection', socket('0900F40A:9C40', '03', '00000000'), true],
  ['an established connection with unread data', socket('0900F40A:9C40', '01', '00000010'), false],
  ['an empty table', '', false],
])('pending connections in the socket table: %s', (_, sockets, expected) => {
  expect(hasUnacceptedConnections(sockets)).toBe(expected);
});

test('reads ListenDrops from the TCP counters', () => {
  const counters = 'TcpExt: SyncookiesSent ListenDrops\nTcpExt: 1 7\nIpExt: InNoRoutes\nIpExt: 0\n';
  expect([parseListenDrops(counters), parseListenDrops('')]).toEqual([7, 0]);
});

const flow = (ttlSeconds: number, state: string, port = 40_000) =>
  `tcp      6 ${ttlSeconds} ${state} src=10.244.0.9 dst=10.96.0.20 sport=${port} dport=80 ` +
  `src=10.244.0.2 dst=10.244.0.9 sport=8080 dport=${port} [ASSURED] mark=0 use=1\n`;

test.each([
  ['is sending SYN', flow(119, 'SYN_SENT'), true],
  ['has given up', flow(80, 'SYN_SENT'), false],
  ['is connected', flow(300, 'ESTABLISHED'), false],
  ['is connected without a matching socket', flow(300, 'ESTABLISHED', 40_001), true],
  ['has closed its connection', flow(100, 'TIME_WAIT', 40_001), false],
  ['does not exist', '', false],
])('pending connections in conntrack: a client that %s', (_, flows, expected) => {
  const sockets = socket('0900F40A:9C40', '01', '00000000');
  expect(hasDroppedClients({ flows, sockets, minRemainingSeconds: 110 })).toBe(expected);
});
