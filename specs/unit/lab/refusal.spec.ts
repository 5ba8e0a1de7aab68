// Why the API has refused an object of a release.
import { refusalOf } from '../../../lab/engine/refusal.ts';
import { podKind } from '../../../schemas/pod/kind.ts';
import { invalid } from '../../../schemas/validate.ts';

const required = { reason: 'FieldValueRequired', field: 'spec.a', message: 'Required value' };
const fixed = {
  reason: 'FieldValueInvalid',
  field: 'spec.b',
  message: 'Invalid value: 1: field is immutable',
};

test('the immutable field is found among other invalid ones', () => {
  expect(refusalOf(invalid(podKind, 'web', [required, fixed]))).toEqual({
    refusal: 'ImmutableField',
    field: 'spec.b',
  });
});

test('the name of the object does not decide the cause', () => {
  expect(refusalOf(invalid(podKind, 'immutable-log', [required]))).toEqual({ refusal: 'Other' });
});
