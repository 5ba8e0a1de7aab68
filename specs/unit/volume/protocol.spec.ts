import { isRight } from 'fp-ts/lib/Either.js';
import { AttachAnswer, ProvisionAnswer } from '../../../schemas/protocols/volume.ts';

test('a volume is made with all that its object needs, or under way', () => {
  const source = { local: { path: '/volumes/pvc-1' } };
  const made = { done: true, capacityBytes: 1024, source, isOnNode: true };
  expect(isRight(ProvisionAnswer.decode(made))).toBe(true);
  expect(isRight(ProvisionAnswer.decode({ done: false }))).toBe(true);
  expect(isRight(ProvisionAnswer.decode({ done: true, source }))).toBe(false);
});

test('who does not get a volume hears why', () => {
  expect(isRight(AttachAnswer.decode({ granted: true }))).toBe(true);
  expect(isRight(AttachAnswer.decode({ granted: false }))).toBe(false);
});
