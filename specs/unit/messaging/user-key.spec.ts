import { createUser, fromPublic } from '@nats-io/jwt';
import { newUser } from '../../../messaging/nats/trust.ts';
import { isKeyPair, privateKeyOf, signNonce } from '../../../messaging/nats/user-key.ts';

test('a signature verifies with the NKeys library, and only the matching public key pairs with the key', () => {
  const { publicKey, seed } = newUser();
  const key = privateKeyOf(seed);
  expect([isKeyPair(key, publicKey), isKeyPair(key, createUser().getPublicKey())]).toEqual([true, false]);
  const signature = Buffer.from(signNonce(key, 'drawn'), 'base64');
  expect(fromPublic(publicKey).verify(Buffer.from('drawn'), signature)).toBe(true);
  expect(fromPublic(publicKey).verify(Buffer.from('other'), signature)).toBe(false);
});

test.each(['', 'SU', 'no seed at all'])('rejects the invalid seed %j', (text) => {
  expect(() => privateKeyOf(text)).toThrow();
});
