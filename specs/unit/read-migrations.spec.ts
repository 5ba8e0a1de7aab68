// The steps of migrations/ that apply where a part of the stored data is read, each with old data and with today's.
import { expiredWithoutSchedule, expiriesOf, writerOf } from '../../migrations/backups/expiry.ts';
import * as tags from '../../migrations/backups/tags.ts';
import { withLists } from '../../migrations/objects/checked-release.ts';
import { mayBeAnswered } from '../../migrations/objects/dead-letters.ts';
import { mayWaitUnrecorded } from '../../migrations/records/handler-results.ts';
import { rememberedCallers, withQuoteMark } from '../../migrations/records/outcomes.ts';
import { latestOutline } from '../../migrations/records/published-releases.ts';
import { firstKeptPosition } from '../../migrations/records/trimmed-logs.ts';
import { finalPhaseOf, lacksCompletedTemplate, managerOf } from '../../migrations/records/workloads.ts';
import { hasUnknownEnd, withLocalPeers } from '../../migrations/state-directory/agent-files.ts';
import { undecidedStreams } from '../../migrations/state-directory/backup-streams.ts';
import { hasLostCredentials } from '../../migrations/store/removed-members.ts';
import { CHECKED_RELEASE } from '../../schemas/custom/definition.ts';
import { releasesOf } from '../../schemas/custom/releases.ts';
import { NodePolicies } from '../../schemas/protocols/network-policy.ts';

const MONTH = 30 * 86_400_000;

test("a client's failed event of 0.5.0 may have been answered", () => {
  const letter = { origin: 'client', code: 'STEP_FAILED' };
  const specs = [letter, { ...letter, release: 'a' }, { ...letter, origin: 'actor' }, undefined];
  expect(specs.map(mayBeAnswered)).toEqual([true, false, false, false]);
});

test('the releases of 0.3.0 and 0.4.0 get the fields that they lack, and only 0.4.0 has an outline', () => {
  const read = (checked: object) =>
    releasesOf({ metadata: { annotations: { [CHECKED_RELEASE]: JSON.stringify(checked) } } } as any);
  const base = { digest: 'd', version: 1, states: [] };
  const derived = { digest: '', releases: [] };
  expect(read(base).checked).toEqual({ ...base, invokes: [], releases: [], derived });
  expect(latestOutline(read(base))).toBeUndefined();
  const invokes = [{ id: 'i', src: 's' }];
  const later = { ...base, invokes, releases: [{ id: 'r', handlers: {}, serial: 1 }] };
  expect(read(later).checked).toEqual({ ...later, derived });
  expect(latestOutline(read(later))).toEqual([{ invokes }]);
  const current = { ...later, derived: { digest: 'x', releases: ['d'] } };
  expect(withLists(current)).toBe(current);
});

test("a backup of 0.10.0 is every machine's, and lasts 30 days from the upgrade", () => {
  expect([writerOf({}, 'a'), writerOf({ writer: 'b' }, 'a')]).toEqual(['a', 'b']);
  const backups = [{ takenAt: 30, expiresAt: 31 }, { takenAt: 20 }, { takenAt: 10 }];
  expect(expiriesOf(backups)).toEqual([31, 20 + MONTH, 20 + MONTH]);
  expect(expiriesOf(backups, 25)).toEqual([31, 25 + MONTH, 25 + MONTH]);
});

test('the snapshots of 0.9.0 expire together, 30 days after the last', () => {
  expect(expiredWithoutSchedule(['b', 'a'], 5, 4 + MONTH)).toEqual([]);
  expect(expiredWithoutSchedule(['b', 'a'], 5, 5 + MONTH)).toEqual(['b', 'a']);
});

test('the tag `twin` of 0.10.0 names a writer', () => {
  const labels = tags.formerLabelsIn(new URLSearchParams('twin=t'));
  expect(tags.formerTagsOf(labels)).toEqual({ twin: 't' });
  expect([labels, { ...labels, writer: 'w' }, {}].map(tags.writerNameOf)).toEqual(['t', 'w', undefined]);
});

test('a schedule owns the uploads of 0.8.0 up to its last file, if that is of the current epoch', () => {
  const series = [30, 20, 10].map((takenAt) => ({ name: `f${takenAt}`, takenAt }));
  const own = tags.untaggedUploads({}, series, 'f20', 0);
  expect(series.map((one) => tags.isOwnUntagged(one, own))).toEqual([false, true, true]);
  expect(tags.isOwnUntagged({ ...series[2]!, epoch: 1 }, own)).toBe(false);
  expect(tags.untaggedUploads(own, series, 'later', 0)).toEqual(own);
  expect(tags.untaggedUploads({}, series, 'f20', 21)).toEqual({});
});

test('only a schedule of 0.4.0 has not chosen whether to save streams', () => {
  const schedules = [{}, { streams: false }, { streams: true }, undefined];
  expect(schedules.map((one) => undecidedStreams(one).length)).toEqual([1, 0, 0, 0]);
});

test('the saved policies of 0.4.0 get no local peers, and a damaged file stays invalid', () => {
  const saved = { revision: 1, namespaces: [], pods: {}, addressSets: [] };
  expect([saved, withLocalPeers(saved), withLocalPeers(null)].map(NodePolicies.is)).toEqual([
    false,
    true,
    false,
  ]);
  const current = { ...saved, localPeers: [{ set: 0, uids: ['u'], spans: [] }] };
  expect(withLocalPeers(current)).toBe(current);
});

test('the end of a pod is unknown if the stop of 0.10.0 has left nothing of it', () => {
  const checkpoints = [{ ended: {} }, {}, { ended: { failure: {} } }, { ended: {}, exits: {} }];
  expect(checkpoints.map(hasUnknownEnd)).toEqual([true, false, false, false]);
});

test('a member of 0.5.0 has lost its credentials if its successors account for all known ones', () => {
  const node = { role: 'node', name: 'm', publicKey: 'K' };
  const known = [
    node,
    node,
    { ...node, role: 'host', publicKey: 'H' },
    { ...node, name: 'n', publicKey: 'N' },
  ];
  expect([0, 1].map((successors) => hasLostCredentials('m', known, successors))).toEqual([false, true]);
  expect(hasLostCredentials('m', [], 0)).toBe(true);
});

test('a force-deleted pod of 0.4.0 has failed', () => {
  const phasesIn = (value: string) => ['Running', 'Succeeded'].map((one) => finalPhaseOf(one, { value }));
  expect(phasesIn('gone')).toEqual(['Failed', 'Succeeded']);
  expect(phasesIn('running')).toEqual(['Running', 'Succeeded']);
});

test('a Job that 0.3.0 has started has no other manager', () => {
  expect([managerOf('other', 0), managerOf('other', undefined)]).toEqual([undefined, 'other']);
});

test('only a completed rollout of 0.10.0 lacks its template', () => {
  const contexts = [{ completedGeneration: 1 }, {}, { completedGeneration: 1, completedTemplate: 0 }];
  expect(contexts.map(lacksCompletedTemplate)).toEqual([true, false, false]);
});

test('the first position of a log follows the slot up to which 0.5.0 has trimmed it', async () => {
  // Positions 1 to 3 are in slots 1 to 3, 4 and 5 in slots 6 and 7, and 6 to 8 in slots 11 to 13.
  const parts = [
    { position: 1, slot: 1 },
    { position: 4, slot: 6 },
  ];
  const runs = [
    { position: 1, slot: 1, parts: { slot: 10 } },
    { position: 6, slot: 11 },
  ];
  const firstAt = (slot: number) => firstKeptPosition({ first: 1, last: 8, runs }, slot, () => parts);
  expect(await Promise.all([2, 5, 7, 9, 12, 14].map(firstAt))).toEqual([2, 4, 5, 6, 7, 9]);
});

test('an exception of 0.6.0 quotes another actor if it is the error of a request', () => {
  const passedOn = { name: 'TroupeError', fields: { code: 'STEP_FAILED' } };
  const marked = withQuoteMark(passedOn);
  expect(marked).toEqual({ ...passedOn, quotesOtherActor: true });
  for (const same of [marked, { ...passedOn, name: 'Error' }, { name: 'TroupeError' }])
    expect(withQuoteMark(same)).toBe(same);
});

test('a running call of 0.4.0 may have a caller that waits', () => {
  const calls = [{ call: 'c' }, {}, { call: 'c', request: {} }, { call: 0, from: 'a' }];
  expect(calls.map(mayWaitUnrecorded)).toEqual([true, false, false, false]);
});

test('a reply of 0.5.0 is looked up without its caller, after that with it', () => {
  expect([rememberedCallers('c'), rememberedCallers(undefined)]).toEqual([['c', undefined], [undefined]]);
});
