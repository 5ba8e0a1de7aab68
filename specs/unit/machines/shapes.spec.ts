// generated-deploys compares the upgrade of each shape with that of its record.
import { isSelfContained } from '../../../actors/machines/definition/kind-functions.ts';
import { shapeText } from '../../../actors/machines/index.ts';
import { shapeDigest, shapeOf } from '../../../actors/runtime/store/record/shape.ts';

function recordOf(secret: string, refs: number[], value = 'open'): any {
  const child = (ref: number) => ({
    id: secret + ref,
    src: 'job',
    parent: 0,
    value: 'on',
    context: { secret },
  });
  return {
    object: { metadata: { name: secret }, spec: { secret } },
    actor: {
      value,
      context: { owner: secret, [`${secret}@example.com`]: 1 },
      deadlines: { 'xstate.after.5.m.open': refs[0], [`xstate.timer.${refs[0]}`]: 1 },
      release: { digest: 'r', declared: ['0/xstate.after.5.m.open'] },
      machine: { actors: Object.fromEntries(refs.map((ref) => [ref, child(ref)])) },
    },
  };
}

test('a shape has no values, times or names of actors', () => {
  expect(JSON.stringify(shapeOf({ shapeText }, recordOf('ann', [1])))).not.toContain('ann');
  expect(shapeDigest({ shapeText }, recordOf('ann', [1]))).toBe(
    shapeDigest({ shapeText }, recordOf('bob', [7.5, 9])),
  );
  expect(shapeDigest({ shapeText }, recordOf('ann', [1]))).not.toBe(
    shapeDigest({ shapeText }, recordOf('ann', [1], 'paid')),
  );
});

test('nothing follows from the shape of a malformed record', () => {
  expect(shapeOf({ shapeText }, { object: {}, actor: { release: { digest: 'r' } } } as any)).toEqual({});
});

test.each([
  ['({ context }) => ({ owner: context.owner, size: Object.keys(context.items).length })', true],
  ["({ value: v, context: c }) => ({ ...c, isOpen: v === 'open' })", true],
  ['(state) => summarize(state)', false],
  ['({ context }) => ({ ...defaults, context })', false],
  ['({ context }) => ({ limit })', false],
  ['({ context }) => ({ size: context.big ? large : 1 })', false],
  ['({ limit: own }) => ({ own, limit })', false],
  ['({ context = fallback }) => context', false],
  ["({ context }) => '(' + label + ')'", false],
  ['function () { [native code] }', false],
])('whether %s depends only on its text: %s', (source, expected) => {
  expect(isSelfContained(source)).toBe(expected);
});
