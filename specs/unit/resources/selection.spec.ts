// Indexes and cached labels and fields select the same objects as a look at every record, and cost less.
import fc from 'fast-check';
import { inNamespace, matchesCriteria, parseListCriteria } from '../../../actors/resources/api/listing.ts';
import { filterOf, selectEntries } from '../../../actors/resources/api/selection.ts';
import { watchEventType } from '../../../actors/resources/api/watch-events.ts';
import { Snapshot } from '../../../actors/resources/history/view-history.ts';
import { CompactedLog, View, ViewEntry } from '../../../actors/runtime/index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { podKind } from '../../../schemas/pod/kind.ts';

const KINDS = {
  pods: podKind,
  'a custom kind': { ...podKind, plural: 'things_example_dev', isSelectableByState: true },
} as Record<string, any>;

async function viewOf({ plural }: { plural: string }) {
  const clock = new ManualClock();
  const store = memoryNetwork({ clock, random: seededRandom(1) }).store('writer');
  const bucket = await clock.until(store.bucket('objects', { history: 64 }));
  const view = new View({ bucket: new CompactedLog(bucket), clock, trace: silentTrace, backlog: 10_000 });
  await clock.until(view.start());
  const records = new Map<string, any>();
  const revisions = new Map<string, number>();
  const apply = async (changes: readonly any[]) => {
    for (const { namespace, name, labels, nodeName, state, isDeleted } of changes) {
      const key = keyOf({ plural, namespace, name });
      if (isDeleted) {
        if (records.delete(key)) await bucket.delete(key, revisions.get(key)!);
        continue;
      }
      const object = { metadata: { namespace, name, labels }, spec: { nodeName } };
      records.set(key, { object, actor: { value: state } });
      revisions.set(key, await bucket.put(key, encode(records.get(key))));
    }
    await view.freshness.confirm();
  };
  const write = (changes: readonly any[]) => clock.until(apply(changes));
  return { view, records, write };
}

const optional = <T>(...values: T[]) => fc.constantFrom<T | undefined>(undefined, ...values);
const terms = (...texts: string[]) =>
  fc.array(fc.constantFrom(...texts), { maxLength: 2 }).map((some) => some.join());
const change = fc.record({
  namespace: fc.constantFrom('a', 'a', 'a', 'ab'),
  name: fc.nat(79).map((index) => (index % 2 ? `p${index}` : `p.${index}`)),
  labels: fc.option(
    fc.record({ app: fc.constantFrom('x', 'y', ''), n: fc.constantFrom('1', '7') }, { requiredKeys: [] }),
    { nil: undefined },
  ),
  nodeName: optional('n1', 'n2'),
  state: fc.constantFrom<unknown>('idle', { busy: 'packing' }),
  isDeleted: fc.constantFrom(false, false, false, true),
});

test.each(Object.keys(KINDS))(
  'lists, snapshots and watches of %s equal the plain selection',
  async (title) => {
    const kind = KINDS[title];
    const query = fc.record({
      namespace: fc.constantFrom('', 'a', 'a', 'ab', 'none'),
      labelSelector: terms(
        'app=x',
        'app==y',
        'app=',
        'app in (x,y)',
        'app in (x,x)',
        'app!=x',
        'app notin (y)',
        'app',
        '!n',
        'n>1',
        'n=7',
        'constructor=x',
      ),
      fieldSelector: terms(
        ...['spec.nodeName=n1', 'spec.nodeName=', 'spec.nodeName!=n2', 'spec.hostNetwork=false'],
        ...['metadata.name=p1', 'metadata.name=p.2', 'metadata.name!=p3', 'metadata.namespace=ab'],
        ...(kind.isSelectableByState ? ['state=busy', 'state!=busy.packing', 'recordVersion=1'] : []),
      ),
    });
    const round = fc.record({
      changes: fc.array(change, { minLength: 40, maxLength: 80 }),
      queries: fc.array(query, { minLength: 8, maxLength: 8 }),
    });
    const property = fc.asyncProperty(fc.array(round, { minLength: 4, maxLength: 4 }), async (rounds) => {
      const { view, records, write } = await viewOf(kind);
      const plain = (criteria: any, all = records) =>
        [...all]
          .filter(
            ([key, record]) => inNamespace(key, criteria.namespace) && matchesCriteria(record, criteria),
          )
          .sort(([left], [right]) => (left < right ? -1 : 1))
          .map(([key, record]) => `${key} ${JSON.stringify(record)}`);
      const shown = (entries: Iterable<ViewEntry>) =>
        Array.from(entries, ({ key, value }) => `${key} ${Buffer.from(value)}`);
      const watches: { criteria: any; known: Map<string, ViewEntry> }[] = [];
      for (const { changes, queries } of rounds) {
        const [revision, former] = [view.revision, new Map(records)];
        await write(changes);
        for (const { criteria, known } of watches)
          expect(shown(known.values()).sort()).toEqual(plain(criteria).sort());
        const { replaced } = new Snapshot(view, kind, revision, 0);
        for (const options of queries) {
          const criteria = parseListCriteria(kind, options.namespace, options);
          const entries = selectEntries(view, kind, criteria);
          expect(shown(entries)).toEqual(plain(criteria));
          expect(shown(selectEntries(view, kind, criteria, replaced))).toEqual(plain(criteria, former));
          const known = new Map<string, ViewEntry>(entries.map((entry) => [entry.key, entry]));
          watches.push({ criteria, known });
          view.onChange((one) => {
            const type = inNamespace(one.key, criteria.namespace) && watchEventType(one, filterOf(criteria));
            if (type === 'DELETED') known.delete(one.key);
            else if (type === (known.has(one.key) ? 'MODIFIED' : 'ADDED')) known.set(one.key, one.now!);
          });
        }
      }
      view.stop();
    });
    await fc.assert(property, { seed: 1, numRuns: 15 });
  },
);

test.each([
  ['pods', 'a', { labelSelector: 'app=x7' }, 5],
  ['pods', '', { labelSelector: 'app in (x7,x8)' }, 10],
  ['pods', 'a', { fieldSelector: 'spec.nodeName=n7' }, 5],
  ['pods', 'a', { fieldSelector: 'metadata.name=p7' }, 1],
  ['pods', 'b', {}, 0],
  ['pods', 'a', { labelSelector: '!app' }, 500],
  ['a custom kind', 'a', { labelSelector: 'app=x7', fieldSelector: 'state=idle' }, 500],
])(
  'a repeated list of %s in "%s" with %j decodes nothing, and looks at %i of 500',
  async (title, namespace, options, count) => {
    const kind = KINDS[title];
    const { view, write } = await viewOf(kind);
    const make = (_: unknown, index: number) => ({
      namespace: 'a',
      name: `p${index}`,
      labels: { app: `x${index % 100}` },
      nodeName: `n${index % 100}`,
      state: 'idle',
    });
    await write(Array.from({ length: 500 }, make));
    const select = () => selectEntries(view, kind, parseListCriteria(kind, namespace, options));
    select();
    const [reads, looks] = [
      jest.spyOn(ViewEntry.prototype, 'record', 'get'),
      jest.spyOn(ViewEntry.prototype, 'compact'),
    ];
    select();
    const counts = [reads, looks].map(({ mock }) => mock.calls.length);
    jest.restoreAllMocks();
    view.stop();
    expect(counts).toEqual([0, count]);
  },
);
