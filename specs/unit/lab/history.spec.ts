// The history checker accepts a valid history and the anomalies that the API contract allows. Each check rejects at
// least one deliberately corrupted history.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkHistory, summarize } from '../../../lab/history/check.ts';
import { CHECKS, type CheckName } from '../../../lab/history/checks/finding.ts';
import {
  FIELDS,
  type Operation,
  type Verb,
  type Version,
  type WatchEvent,
} from '../../../lab/history/history.ts';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/** A store that applies one request at a time, with a watch on each kind. Requests have labels. */
class Script {
  readonly operations: Mutable<Operation>[] = [];
  readonly watches: { list: Operation; events: Mutable<WatchEvent>[]; isExpired: boolean }[] = [];
  readonly #labels = new Map<string, Mutable<Operation>>();
  readonly #stored = new Map<string, Version>();
  #revision = 0;

  at(label: string): Mutable<Operation> {
    return this.#labels.get(label)!;
  }

  versionOf(label: string): Version {
    return this.at(label).objects[0]!;
  }

  get events(): Mutable<WatchEvent>[] {
    return this.watches[0]!.events;
  }

  /** The event of a ConfigMap write. */
  eventOf(label: string): Mutable<WatchEvent> {
    return this.events.find(({ object }) => object?.writer === this.at(label).id)!;
  }

  /** Modifies a version in every reply and event that contains it. */
  rewrite(label: string, change: Partial<Version>): void {
    Object.assign(this.versionOf(label), change);
  }

  /** Simulates all watches expiring before their first event. */
  expireWatches(): void {
    for (const watch of this.watches) Object.assign(watch, { events: [], isExpired: true });
  }

  request(label: string, verb: Verb, name: string, more: Partial<Operation> = {}): void {
    const id = this.operations.length + 1;
    const plural = more.plural ?? (name === 'counter' ? 'counters' : 'configmaps');
    const times = { startMs: id, start: 10 * id, end: 10 * id + 5 };
    const operation = { id, client: 'c', verb, plural, name, ...times, status: 200, objects: [], ...more };
    this.operations.push(operation);
    this.#labels.set(label, operation);
    if (operation.status === 200) Object.assign(operation, this.#apply(operation));
  }

  #apply({ id, verb, plural, name, end }: Operation): Partial<Operation> {
    const isCounter = plural === 'counters';
    const all = [...this.#stored.values()].filter(({ count }) => (count !== undefined) === isCounter);
    const before = this.#stored.get(name);
    if (verb === 'list') return { objects: all, revision: this.#revision };
    if (verb === 'get') return { objects: [before!] };
    // Leaves gaps in the revisions, as writes to other kinds would.
    this.#revision += 10;
    const revision = this.#revision;
    const fields = [...(before?.fields ?? Array(FIELDS).fill(0))];
    if (verb !== 'send' && verb !== 'ask') fields[id % FIELDS] = id;
    const count = isCounter ? (before?.count ?? -1) + 1 : undefined;
    const written = { name, uid: before?.uid ?? `uid-${id}`, revision, writer: id, fields, count };
    const object = verb === 'delete' ? { ...before!, revision } : written;
    const type = verb === 'delete' ? 'DELETED' : before ? 'MODIFIED' : 'ADDED';
    const watch = this.watches.find(({ list }) => list.plural === plural)!;
    watch.events.push({ type, revision, object, tick: end + 1, atMs: id });
    if (verb === 'delete') this.#stored.delete(name);
    else this.#stored.set(name, object);
    return verb === 'delete' ? { deletedUid: object.uid } : { objects: verb === 'send' ? [] : [object] };
  }
}

function cleanHistory(): Script {
  const script = new Script();
  for (const plural of ['configmaps', 'counters']) {
    script.request(plural, 'list', '', { plural });
    script.watches.push({ list: script.at(plural), events: [], isExpired: false });
  }
  script.request('create', 'create', 'hot');
  script.request('early list', 'list', '');
  script.request('merge', 'merge-patch', 'hot');
  script.request('strategic', 'strategic-patch', 'hot');
  script.request('replace', 'replace', 'hot', { ifRevision: script.versionOf('strategic').revision });
  script.request('conflict', 'replace', 'hot', {
    ifRevision: script.versionOf('merge').revision,
    status: 409,
  });
  script.request('failed test', 'json-patch', 'hot', { ifWriter: script.operations.length + 2, status: 422 });
  script.request('enabling', 'merge-patch', 'hot');
  script.request('tested', 'json-patch', 'hot', { ifWriter: script.at('enabling').id });
  script.request('get', 'get', 'hot');
  script.request('missing', 'delete', 'name', { status: 404 });
  script.request('first', 'create', 'name');
  script.request('exists', 'create', 'name', { status: 409 });
  script.request('delete first', 'delete', 'name');
  script.request('absent', 'get', 'name', { status: 404 });
  script.request('second', 'create', 'name');
  script.request('delete second', 'delete', 'name');
  script.request('third', 'create', 'name');
  script.request('present', 'get', 'name');
  script.request('counter', 'create', 'counter');
  script.request('send', 'send', 'counter');
  script.request('lost event', 'send', 'counter', { status: 503 });
  script.request('ask', 'ask', 'counter');
  script.request('count', 'get', 'counter');
  script.request('list', 'list', '');
  script.request('final write', 'merge-patch', 'hot', { isFinal: true });
  script.request('final list', 'list', '', { isFinal: true });
  return script;
}

type Mutation = (history: Script) => unknown;

const fail =
  (label: string, status: number): Mutation =>
  (h) =>
    Object.assign(h.at(label), { status, objects: [], deletedUid: undefined });
const drop = <T>(all: T[], one: T) => all.splice(all.indexOf(one), 1);
const unwatched =
  (mutate: Mutation): Mutation =>
  (h) => [h.expireWatches(), mutate(h)];
const bookmarkAt = (event: WatchEvent): WatchEvent => ({ ...event, type: 'BOOKMARK', object: undefined });

const CORRUPTED: readonly [CheckName, string, Mutation][] = [
  [
    'lost-write',
    'a delayed duplicate delete removes the next object',
    (h) => drop(h.operations, h.at('delete second')),
  ],
  [
    'lost-write',
    'one delete with an unknown outcome removes two objects',
    (h) => [fail('delete first', 504)(h), drop(h.operations, h.at('delete second'))],
  ],
  [
    'lost-write',
    'an object is written after its acknowledged delete',
    (h) => (h.at('delete second').deletedUid = h.versionOf('third').uid),
  ],
  [
    'lost-write',
    'the final list lacks an object',
    (h) => (h.at('final list').objects = [h.versionOf('final write')]),
  ],
  [
    'lost-write',
    'a patch reverts the field of another',
    (h) => h.rewrite('strategic', { fields: h.versionOf('create').fields }),
  ],
  [
    'lost-write',
    'a counter lacks an acknowledged event',
    unwatched((h) => [Object.assign(h.at('lost event'), { status: 200 }), h.rewrite('ask', { count: 1 })]),
  ],
  ['applied-twice', 'a patch is stored twice', (h) => h.rewrite('replace', { writer: h.at('merge').id })],
  ['applied-twice', 'a counter is too high', unwatched((h) => h.rewrite('ask', { count: 3 }))],
  ['refused-applied', 'a patch that failed its test is stored', fail('tested', 422)],
  ['refused-applied', 'a create that got 409 is stored', fail('second', 409)],
  ['refused-applied', 'a delete that got 404 is applied', fail('delete second', 404)],
  ['unavailable-applied', 'a patch that got 503 is stored', fail('merge', 503)],
  ['unavailable-applied', 'only its field shows the patch that got 503', unwatched(fail('merge', 503))],
  ['unavailable-applied', 'an event that got 503 is counted', fail('send', 503)],
  ['unavailable-applied', 'a delete that got 503 is applied', fail('delete second', 503)],
  [
    'foreign-reply',
    'a reply shows a later write',
    (h) => (h.at('merge').objects = h.at('strategic').objects),
  ],
  ['foreign-reply', 'a delete of a missing object is acknowledged', (h) => (h.at('missing').status = 200)],
  [
    'foreign-reply',
    'two deletes report the same object',
    (h) => (h.at('delete second').deletedUid = h.versionOf('first').uid),
  ],
  [
    'forked-version',
    'a reply has the resourceVersion of a later write',
    (h) => (h.at('merge').objects = [{ ...h.versionOf('merge'), revision: 30 }]),
  ],
  ['phantom-write', 'a version has no request', (h) => h.rewrite('merge', { writer: 999 })],
  ['phantom-write', 'a version is seen before its request', (h) => (h.eventOf('merge').tick = 1)],
  [
    'write-order',
    'a write is ordered before one that had ended',
    (h) => Object.assign(h.at('strategic'), { start: 41, end: 42 }),
  ],
  [
    'broken-precondition',
    'a compare-and-set ignores a change',
    (h) => (h.at('replace').ifRevision = h.versionOf('merge').revision),
  ],
  [
    'broken-precondition',
    'a JSON patch ignores its test',
    (h) => (h.at('tested').ifWriter = h.at('merge').id),
  ],
  [
    'false-conflict',
    'a patch gets 409',
    (h) => Object.assign(h.at('failed test'), { ifWriter: undefined, status: 409 }),
  ],
  [
    'false-conflict',
    'a compare-and-set on the current version gets 409',
    (h) => (h.at('conflict').ifRevision = h.versionOf('replace').revision),
  ],
  [
    'false-conflict',
    'the first create gets 409',
    (h) => (Object.assign(h.at('missing'), { verb: 'create' }).status = 409),
  ],
  ['unexpected-status', 'a get fails with 500', fail('get', 500)],
  ['stale-read', 'a get shows an old version', (h) => (h.at('get').objects = h.at('merge').objects)],
  ['stale-read', 'a get misses an object', fail('present', 404)],
  [
    'stale-read',
    'a get shows a deleted object',
    unwatched((h) => Object.assign(h.at('absent'), { status: 200, objects: h.at('first').objects })),
  ],
  [
    'stale-read',
    'a list is old',
    (h) => Object.assign(h.at('list'), { objects: h.at('early list').objects, revision: 10 }),
  ],
  [
    'list-snapshot',
    'a list is newer than its resourceVersion',
    (h) => (h.at('early list').objects = h.at('merge').objects),
  ],
  ['watch-gap', 'an event is missing', (h) => drop(h.events, h.eventOf('merge'))],
  [
    'watch-gap',
    'a bookmark replaces an event',
    (h) => Object.assign(h.eventOf('merge'), bookmarkAt(h.eventOf('merge'))),
  ],
  ['watch-order', 'an event is repeated', (h) => h.events.splice(1, 0, h.events[1]!)],
  ['watch-order', 'an event follows its bookmark', (h) => h.events.splice(1, 0, bookmarkAt(h.events[1]!))],
  ['watch-type', 'an object is added twice', (h) => (h.eventOf('merge').type = 'ADDED')],
  ['no-progress', 'the final write fails', fail('final write', 504)],
  ['no-progress', 'a watch stays behind', (h) => h.events.pop()],
  ['no-progress', 'the history is empty', (h) => [h.operations.splice(0), h.watches.splice(0)]],
];

const ALLOWED: readonly [string, Mutation][] = [
  ['the clean history', () => {}],
  [
    'writes with an unknown outcome that were applied',
    (h) => ['merge', 'second', 'delete first', 'ask'].map((one) => fail(one, 504)(h)),
  ],
  [
    'writes with an unknown outcome that were not applied',
    (h) => ['conflict', 'missing', 'lost event'].map((one) => fail(one, 0)(h)),
  ],
  [
    'a delete with an unknown outcome that is applied late',
    (h) => [fail('missing', 504)(h), drop(h.operations, h.at('delete second'))],
  ],
  [
    'deletes that do not report a uid',
    (h) => ['delete first', 'delete second'].map((one) => (h.at(one).deletedUid = undefined)),
  ],
  [
    'expired watches, and versions that no client observed',
    unwatched((h) => ['merge', 'enabling', 'delete first'].map((one) => fail(one, 504)(h))),
  ],
  [
    'an old version from a get that overlaps later writes',
    (h) => Object.assign(h.at('get'), { start: 51, objects: h.at('create').objects }),
  ],
  ['a bookmark after its event', (h) => h.events.splice(2, 0, bookmarkAt(h.events[1]!))],
  ['reads that fail during a fault', (h) => [fail('get', 503)(h), fail('list', 429)(h)]],
];

function findingsAfter(mutate: Mutation) {
  const history = cleanHistory();
  mutate(history);
  return checkHistory(history);
}

test.each(ALLOWED)('accepts %s', (_title, mutate) => {
  expect(findingsAfter(mutate)).toEqual([]);
});

test.each(CORRUPTED)('%s: %s', (check, _title, mutate) => {
  expect(findingsAfter(mutate).map((found) => found.check)).toContain(check);
});

test('every check has a corrupted history that triggers it, and is documented', () => {
  expect(new Set(CORRUPTED.map(([check]) => check))).toEqual(new Set(CHECKS));
  const reference = readFileSync(join(import.meta.dirname, '../../../docs/reference/scenarios.md'), 'utf8');
  expect(CHECKS.filter((check) => !reference.includes(`\`${check}\``))).toEqual([]);
});

test('the summary names the first request of each failed check', () => {
  const findings = findingsAfter((h) =>
    ['merge', 'enabling'].map((one) => Object.assign(h.at(one), { status: 503, message: 'no responders' })),
  );
  expect(summarize(findings)).toEqual([
    'unavailable-applied: request 5 (merge-patch configmaps/hot by c, status 503) is stored at 20, but the reply was "no responders" (and 1 more)',
  ]);
});
