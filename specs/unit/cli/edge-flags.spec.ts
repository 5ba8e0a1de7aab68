// The flags of an edge node and its hub: labels, taints and the port for leaf nodes.
import { parseNodeLabels, parseNodeTaints } from '../../../cli/up/registration-flags.ts';
import { parseLeafnodePort } from '../../../daemon/listen.ts';

test('labels and taints can be repeated or separated by commas', () => {
  expect(parseNodeLabels({ nodeLabel: ['a=b,c=', 'topology.kubernetes.io/zone=z'] }, 'up')).toEqual({
    a: 'b',
    c: '',
    'topology.kubernetes.io/zone': 'z',
  });
  expect(parseNodeTaints({ nodeTaint: ['a=b:NoSchedule,a:NoExecute'] }, 'up')).toEqual([
    { key: 'a', value: 'b', effect: 'NoSchedule' },
    { key: 'a', effect: 'NoExecute' },
  ]);
});

test.each([
  ['edge', 'expected key=value'],
  ['a=b c', 'a valid label must be'],
  ['a=b,a=c', 'the key "a" is set twice'],
  ['node-role.kubernetes.io/edge=', 'a node may not set this label on itself'],
])('refuses --node-label %s', (text, reason) => {
  expect(() => parseNodeLabels({ nodeLabel: [text] }, 'up')).toThrow(`for "--node-label" flag: ${reason}`);
});

test.each([
  ['a=b', 'expected key=value:effect'],
  ['a:NoSchedule-', 'expected key=value:effect'],
  ['a:Never', 'invalid taint effect: Never'],
  ['a=b:NoSchedule,a=c:NoSchedule', 'taints must be unique by key and effect'],
  ['node.kubernetes.io/unschedulable:NoSchedule', "this taint is derived from the node's state"],
])('refuses --node-taint %s', (text, reason) => {
  expect(() => parseNodeTaints({ nodeTaint: [text] }, 'up')).toThrow(`for "--node-taint" flag: ${reason}`);
});

test('--leafnode-port needs a port of its own on the --listen address', () => {
  expect(parseLeafnodePort('7422', { port: 4222 })).toBe(7422);
  expect(() => parseLeafnodePort('7422', undefined)).toThrow('--leafnode-port requires --listen');
  expect(() => parseLeafnodePort('4222', { port: 4222 })).toThrow('--listen uses this port');
  expect(() => parseLeafnodePort('10.0.0.1:7422', {})).toThrow('the port must be between 1 and 65535');
});
