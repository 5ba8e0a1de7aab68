// The flags of an edge node and its hub: labels, taints and the port for leaf nodes.
import { parseNodeFlags } from '../../../cli/up/node-flags.ts';
import { parseLeafnodePort } from '../../../daemon/listen.ts';

test('labels and taints can be repeated or separated by commas', () => {
  expect(parseNodeFlags({ nodeLabel: ['a=b,c=', 'topology.kubernetes.io/zone=z'] }, 'up').nodeLabels).toEqual(
    {
      a: 'b',
      c: '',
      'topology.kubernetes.io/zone': 'z',
    },
  );
  expect(parseNodeFlags({ nodeTaint: ['a=b:NoSchedule,a:NoExecute'] }, 'up').nodeTaints).toEqual([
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
  expect(() => parseNodeFlags({ nodeLabel: [text] }, 'up').nodeLabels).toThrow(
    `for "--node-label" flag: ${reason}`,
  );
});

test.each([
  ['a=b', 'expected key=value:effect'],
  ['a:NoSchedule-', 'expected key=value:effect'],
  ['a:Never', 'invalid taint effect: Never'],
  ['a=b:NoSchedule,a=c:NoSchedule', 'taints must be unique by key and effect'],
  ['node.kubernetes.io/unschedulable:NoSchedule', "this taint is derived from the node's state"],
])('refuses --node-taint %s', (text, reason) => {
  expect(() => parseNodeFlags({ nodeTaint: [text] }, 'up').nodeTaints).toThrow(
    `for "--node-taint" flag: ${reason}`,
  );
});

test('--leafnode-port needs a port of its own on the --listen address', () => {
  expect(parseLeafnodePort('7422', { port: 4222 })).toBe(7422);
  expect(() => parseLeafnodePort('7422', undefined)).toThrow('--leafnode-port requires --listen');
  expect(() => parseLeafnodePort('4222', { port: 4222 })).toThrow('--listen uses this port');
  expect(() => parseLeafnodePort('10.0.0.1:7422', {})).toThrow('the port must be between 1 and 65535');
});
