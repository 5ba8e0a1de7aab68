import { isRight } from 'fp-ts/lib/Either.js';
import { AttachAnswer, ProvisionAnswer } from '../../../schemas/protocols/volume.ts';

test('a provision reply is either complete or in progress', () => {
  const source = { local: { path: '/volumes/pvc-1' } };
  const complete = { done: true, capacityBytes: 1024, source, isOnNode: true };
  expect(isRight(ProvisionAnswer.decode(complete))).toBe(true);
  expect(isRight(ProvisionAnswer.decode({ done: false }))).toBe(true);
  expect(isRight(ProvisionAnswer.decode({ done: true, source }))).toBe(false);
});

test('a refused attach reply must have a reason', () => {
  expect(isRight(AttachAnswer.decode({ granted: true }))).toBe(true);
  expect(isRight(AttachAnswer.decode({ granted: false }))).toBe(false);
});
