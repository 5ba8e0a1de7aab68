import { createAccount, createOperator, createUser, fromPublic, fromSeed } from '@nats-io/jwt';
import { buildTrustConfig, newSeeds, newUser, revocationsIn } from '../../../messaging/nats/trust.ts';
import {
  isKeyPair,
  isSignature,
  privateKeyOf,
  signNonce,
  withNativeCrypto,
} from '../../../messaging/nats/user-key.ts';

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

test.each([createOperator, createAccount, createUser])(
  '%p has the same keys and signatures natively',
  (create) => {
    const library = create();
    const native = withNativeCrypto(fromSeed(library.getSeed()));
    const message = new TextEncoder().encode('claims');
    expect(native.getPublicKey()).toBe(library.getPublicKey());
    expect([...native.getPrivateKey()]).toEqual([...library.getPrivateKey()]);
    expect([...native.sign(message)]).toEqual([...library.sign(message)]);
  },
);

test('revocations are read only from a JWT that its issuer signed', async () => {
  const seeds = newSeeds();
  const revoked = { [newUser().publicKey]: 7 };
  const partsWith = async (revocations: Record<string, number>) => {
    const { accounts, account } = await buildTrustConfig(seeds, 'dev', revocations);
    return accounts[account]!.split('.');
  };
  const [header, claims, signature] = await partsWith(revoked);
  const [, otherClaims] = await partsWith({});
  const issuer = fromSeed(Buffer.from(seeds.operator)).getPublicKey();
  expect(isSignature(Buffer.from(signature!, 'base64url'), `${header}.${claims}`, issuer)).toBe(true);
  expect(revocationsIn(`${header}.${claims}.${signature}`)).toEqual(revoked);
  expect(() => revocationsIn(`${header}.${otherClaims}.${signature}`)).toThrow('sig verification failed');
});
