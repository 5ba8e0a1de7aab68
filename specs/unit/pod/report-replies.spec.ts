// The Pod actor's reply to a node's status report.

import { Pod } from '../../../actors/pod/actor.ts';
import type { ActorRecord } from '../../../actors/runtime/index.ts';

const record = {
  object: { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'w', uid: 'u' }, spec: { nodeName: 'n1' } },
  actor: {
    value: 'running',
    context: { counter: 10 },
    deadlines: {},
    settled: true,
    createdBy: '',
    applied: '',
  },
} as ActorRecord;
const report = { type: 'node.reported', node: 'n1', uid: 'u', counter: 11, status: {}, gone: false };

test.each([
  ['new', report, { accepted: true, unknown: false }],
  ['a duplicate', { ...report, counter: 10 }, { accepted: true, unknown: false }],
  ['from another node', { ...report, node: 'n2' }, { accepted: false, unknown: true }],
  ['for a previous pod with the same name', { ...report, uid: 'v' }, { accepted: false, unknown: true }],
  [
    'numbered lower after a clock was set back',
    { ...report, counter: 3 },
    { accepted: false, unknown: false, counter: 10 },
  ],
])('replies to a report that is %s', (_what, event, expected) => {
  expect(Pod.reply!(event, record, {})).toEqual(expected);
});
