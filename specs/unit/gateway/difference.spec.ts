import fc from 'fast-check';
import { sameJson } from '../../../schemas/json.ts';
import { difference } from '../../../schemas/patch/difference.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';

test('the merge patch between two objects turns the first into the second, for any key names', () => {
  const key = fc.constantFrom('a', 'b', 'constructor', 'toString');
  const { object } = fc.letrec<{ value: unknown; object: Record<string, unknown> }>((tie) => ({
    value: fc.oneof({ maxDepth: 3 }, fc.constantFrom(0, 'x', ['x'], []), tie('object')),
    object: fc.dictionary(key, tie('value')),
  }));
  fc.assert(
    fc.property(object, object, (before, after) => {
      const patch = difference(before, after);
      expect(mergePatch(before, patch)).toEqual(after);
      expect(Object.keys(patch).length === 0).toBe(sameJson(before, after));
    }),
  );
});
