// How endpoints are distributed over slices: each exactly once, with as few writes as possible.
import fc from 'fast-check';
import {
  type EndpointGroup,
  planSlices,
  SLICE_SIZE,
  type SlicePlan,
} from '../../../actors/service/slices.ts';
import type { Endpoint, EndpointSlice, SlicePort } from '../../../schemas/service/endpoint-slice.ts';

const HTTP: SlicePort[] = [{ name: 'http', port: 80, protocol: 'TCP' }];
const OTHER: SlicePort[] = [{ name: 'http', port: 8080, protocol: 'TCP' }];

const endpoint = (n: number, ready = true): Endpoint => ({
  addresses: [`10.0.${n >> 8}.${n & 255}`],
  conditions: { ready },
  targetRef: { uid: `u${n}` },
});
const many = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => endpoint(from + i));
const slice = (name: string, endpoints: Endpoint[], ports = HTTP) =>
  ({ metadata: { name }, endpoints, ports }) as EndpointSlice;

/** Returns the slices that exist after the plan is applied. */
function after(known: readonly EndpointSlice[], { change, create, remove }: SlicePlan): EndpointSlice[] {
  const kept = known
    .filter(({ metadata }) => !remove.includes(metadata.name))
    .map((one) => {
      const content = change.get(one.metadata.name);
      return content ? slice(one.metadata.name, [...content.endpoints], [...content.ports]) : one;
    });
  const fresh = create.map(({ endpoints, ports }, i) =>
    slice(`new${known.length + i}`, [...endpoints], [...ports]),
  );
  return [...kept, ...fresh];
}

test('a Service without endpoints has one empty slice', () => {
  expect(planSlices([], [])).toEqual({
    change: new Map(),
    create: [{ ports: [], endpoints: [] }],
    remove: [],
  });
  const known = [slice('a', many(0, 2)), slice('b', many(2, 3))];
  const plan = planSlices([], known);
  expect(after(known, plan)).toEqual([slice('a', [], [])]);
  expect(planSlices([], [slice('a', [], [])])).toEqual({ change: new Map(), create: [], remove: [] });
});

test('a changed endpoint rewrites only its own slice', () => {
  const known = [slice('a', many(0, 100)), slice('b', many(100, 150))];
  const endpoints = many(0, 150).map((one, n) => (n === 120 ? endpoint(120, false) : one));
  const plan = planSlices([{ ports: HTTP, endpoints }], known);
  expect([[...plan.change.keys()], plan.create, plan.remove]).toEqual([['b'], [], []]);
});

test('adds a new endpoint to a slice that is already being written', () => {
  const known = [slice('a', many(0, 99)), slice('b', many(100, 110))];
  const endpoints = [...many(0, 99), ...many(101, 110), endpoint(200)];
  const plan = planSlices([{ ports: HTTP, endpoints }], known);
  expect([...plan.change.keys()]).toEqual(['b']);
});

test('puts endpoints with different ports in separate slices', () => {
  const groups = [
    { ports: HTTP, endpoints: many(0, 1) },
    { ports: OTHER, endpoints: many(1, 2) },
  ];
  const plan = planSlices(groups, [slice('a', many(0, 2))]);
  expect(plan.change.get('a')).toEqual({ ports: HTTP, endpoints: many(0, 1) });
  expect(plan.create).toEqual([{ ports: OTHER, endpoints: many(1, 2) }]);
});

test('reuses a slice with obsolete ports before creating another', () => {
  const plan = planSlices([{ ports: OTHER, endpoints: many(0, 150) }], [slice('a', many(0, 100))]);
  expect(plan.change).toEqual(new Map([['a', { ports: OTHER, endpoints: many(0, 100) }]]));
  expect(plan.create).toEqual([{ ports: OTHER, endpoints: many(100, 150) }]);
  expect(plan.remove).toEqual([]);
});

test('from any state, lists each endpoint once within the size limit, and a second plan is empty', () => {
  const numbers = fc.uniqueArray(fc.integer({ min: 0, max: 400 }), { maxLength: 300 });
  fc.assert(
    fc.property(numbers, numbers, numbers, (before, first, second) => {
      const groupsOf = (...sets: number[][]): EndpointGroup[] =>
        sets
          .map((set, i) => ({ ports: i === 0 ? HTTP : OTHER, endpoints: set.map((n) => endpoint(n)) }))
          .filter(({ endpoints }) => endpoints.length > 0);
      const known = after([], planSlices(groupsOf(before), []));
      const others = second.filter((n) => !first.includes(n));
      const desired = groupsOf(first, others);
      const now = after(known, planSlices(desired, known));
      for (const { ports, endpoints } of desired) {
        const actual = now
          .filter((one) => one.ports![0]?.port === ports[0]!.port)
          .flatMap((one) => one.endpoints);
        const inOrder = (all: readonly Endpoint[]) => all.map(({ addresses }) => addresses[0]).sort();
        expect(inOrder(actual)).toEqual(inOrder(endpoints));
      }
      expect(now.every((one) => one.endpoints.length <= SLICE_SIZE)).toBe(true);
      expect(planSlices(desired, now)).toEqual({ change: new Map(), create: [], remove: [] });
    }),
    { numRuns: 100 },
  );
});
