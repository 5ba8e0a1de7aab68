// A restore keeps the revocations of the store that it replaces.
import { encodeRecord, plainRecord } from '../../actors/runtime/index.ts';
import { withRevocationsOf } from '../../daemon/store/kept-revocations.ts';
import { recordOf } from '../../daemon/store/publications.ts';

type Specs = Record<string, Record<string, unknown>>;

function storeOf(specs: Specs) {
  const records = Object.entries(specs).map(([key, spec]) => {
    const object = { apiVersion: 'troupe.dev/v1', kind: 'Any', metadata: { name: key.split('.')[2]! }, spec };
    return { key, revision: 1, value: encodeRecord(plainRecord(object)) };
  });
  return { cluster: 'dev', revision: 1, records };
}

function restored(current: Specs, backup: Specs): Specs {
  const { records } = withRevocationsOf(storeOf(current), storeOf(backup));
  return Object.fromEntries(records.map((stored) => [stored.key, recordOf(stored)!.object.spec!]));
}

const USERS = 'revocations._.users';
const CERTIFICATES = 'revocations._.certificates';
const KEY = 'signingkeys._.serviceaccounts';
const revoked = (...keys: string[]) => ({ users: keys.map((publicKey) => ({ publicKey, upTo: 1 })) });

test('the lists of both stores are merged, with the later time of each entry', () => {
  const certificates = (times: Record<string, number>) => ({
    certificates: Object.entries(times).map(([username, upTo]) => ({ username, upTo })),
  });
  expect(
    restored(
      { [USERS]: revoked('B'), [CERTIFICATES]: certificates({ ada: 1, bob: 4 }) },
      { [USERS]: revoked('A', 'B'), [CERTIFICATES]: certificates({ ada: 3, bob: 2 }) },
    ),
  ).toEqual({ [USERS]: revoked('A', 'B'), [CERTIFICATES]: certificates({ ada: 3, bob: 4 }) });
});

test('a revoked user stays revoked, also through a backup that lacks the credential', () => {
  const active = { 'usercredentials._.a': { id: 'a' }, 'usercredentials._.b': { id: 'b' } };
  const current = { ...active, 'usercredentials._.a': { id: 'a', isRevoked: true } };
  expect(restored(current, active)).toEqual(current);
  expect(restored(restored(current, {}), active)).toEqual(current);
});

test('of the later credentials, only those that NATS admits without a record keep it', () => {
  const kept = { 'usercredentials._.worker': { grant: {} }, 'podcredentials._.pod': { publicKey: 'P' } };
  expect(restored({ ...kept, 'usercredentials._.ada': { tokenHash: 'x' } }, {})).toEqual(kept);
});

test('a revoked computer cannot renew its credential, and its successor can', () => {
  const holder = (publicKey: string) => ({ credentials: [{ publicKey }] });
  const backup = {
    'members._.node-gone': { publicKey: 'A' },
    'members._.node-again': { publicKey: 'B' },
    'members._.node-good': { publicKey: 'C' },
    'keyholders._.expelled': holder('D'),
    'keyholders._.reissued': holder('E'),
  };
  const current = {
    [USERS]: revoked('A', 'B', 'D', 'E'),
    'members._.node-again': { publicKey: 'F' },
    'keyholders._.reissued': holder('G'),
    'formerholders._.expelled': holder('H'),
  };
  expect(restored(current, backup)).toEqual({ ...current, 'members._.node-good': { publicKey: 'C' } });
});

test('a join token stays deleted or used', () => {
  const backup = { 'tokens._.deleted': { used: 0 }, 'tokens._.used': { used: 0 } };
  const kept = { 'tokens._.used': { used: 1 } };
  expect(restored({ ...kept, 'tokens._.later': {} }, backup)).toEqual(kept);
});

test.each([
  ['retired since', { kid: 'b', previousId: 'a', rotatedAt: 2 }, { kid: 'a' }, {}],
  ['retired twice since', { kid: 'c', previousId: 'b', rotatedAt: 2 }, { kid: 'a' }, { previousId: 'a' }],
  ['being rotated then', { kid: 'b', rotatedAt: 2 }, { kid: 'b', previous: { kid: 'a' }, rotatedAt: 2 }, {}],
])('a ServiceAccount key that was %s does not return', (_when, now, saved, change) => {
  expect(restored({ [KEY]: now }, { [KEY]: saved })).toEqual({ [KEY]: { ...now, ...change } });
});

test("over a new cluster, the backup's key and objects return", () => {
  const backup = { [KEY]: { kid: 'a' }, 'secrets.shop.bank': { value: 'then' } };
  expect(restored({ [KEY]: { kid: 'new' }, 'secrets.shop.bank': {} }, backup)).toEqual(backup);
});
