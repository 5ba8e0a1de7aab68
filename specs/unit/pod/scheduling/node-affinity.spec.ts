// Required and preferred node affinity, by labels and by name.
import { nodeObject, podObject, SchedulingFixture } from '../../../support/scheduling-fixture.ts';

const fixture = new SchedulingFixture(
  nodeObject('a', { labels: { zone: 'east', size: '10' } }),
  nodeObject('b', { labels: { zone: 'west', size: '3' } }),
  nodeObject('c', { labels: { size: 'large' } }),
);

const required = (...terms: object[]) => ({
  affinity: {
    nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: terms } },
  },
});
const label = (key: string, operator: string, ...values: string[]) => ({
  matchExpressions: [{ key, operator, values }],
});

test.each([
  ['In', label('zone', 'In', 'east', 'north'), ['a']],
  ['NotIn, which matches a node without the label', label('zone', 'NotIn', 'east'), ['b', 'c']],
  ['Exists', label('zone', 'Exists'), ['a', 'b']],
  ['DoesNotExist', label('zone', 'DoesNotExist'), ['c']],
  ['Gt, which never matches a non-numeric value', label('size', 'Gt', '5'), ['a']],
  ['Lt', label('size', 'Lt', '5'), ['b']],
  ['a name', { matchFields: [{ key: 'metadata.name', operator: 'In', values: ['c'] }] }, ['c']],
  [
    'an excluded name',
    { matchFields: [{ key: 'metadata.name', operator: 'NotIn', values: ['c'] }] },
    ['a', 'b'],
  ],
  ['an empty term, which matches no node', {}, []],
])('required node affinity with %s', (_what, term, names) => {
  const pod = podObject('web', { spec: required(term) });
  expect(fixture.ranked(pod).sort()).toEqual(names);
  for (const reasons of Object.values(fixture.refused(pod))) {
    expect(reasons).toEqual(["node(s) didn't match Pod's node affinity/selector"]);
  }
});

test('terms are ORed, expressions in a term are ANDed, and nodeSelector must match too', () => {
  const both = {
    matchExpressions: [
      ...label('zone', 'Exists').matchExpressions,
      ...label('size', 'Lt', '5').matchExpressions,
    ],
  };
  expect(
    fixture.ranked(podObject('web', { spec: required(both, label('zone', 'In', 'east')) })).sort(),
  ).toEqual(['a', 'b']);
  const spec = { ...required(label('zone', 'Exists')), nodeSelector: { size: '3' } };
  expect(fixture.ranked(podObject('web', { spec }))).toEqual(['b']);
});

test('ranks nodes by the weights of preferred terms', () => {
  const preferred = (...terms: [number, object][]) => ({
    affinity: {
      nodeAffinity: {
        preferredDuringSchedulingIgnoredDuringExecution: terms.map(([weight, preference]) => ({
          weight,
          preference,
        })),
      },
    },
  });
  const spec = preferred(
    [10, label('zone', 'In', 'east')],
    [1, label('zone', 'Exists')],
    [50, label('size', 'In', 'large')],
  );
  expect(fixture.ranked(podObject('web', { spec }))).toEqual(['c', 'a', 'b']);
});
