// The default name of a node or host whose state directory has the credential of an earlier join.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { saveContext } from '../../../daemon/context.ts';
import { joinedName } from '../../../daemon/join/saved-credential.ts';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import { credsText, newSeeds, newUser, userJwt } from '../../../messaging/nats/trust.ts';

const paths = statePaths(mkdtempSync(join(tmpdir(), 'troupe-joined-')));
afterAll(() => rmSync(paths.directory, { recursive: true }));

test.each(['node', 'host'] as const)('a %s has its joined name only with that credential', async (role) => {
  const { publicKey, seed } = newUser();
  const jwt = await userJwt(newSeeds(), { name: `${role}-first`, publicKey, permissions: undefined });
  const saved = join(paths.directory, `${role}.creds`);
  writeFileSync(saved, credsText(jwt, seed));
  const nameWith = async (creds?: string) => {
    await saveContext(paths.context, { cluster: 'dev', server: 'nats://127.0.0.1:1', creds });
    return joinedName(paths, role, paths.context);
  };
  expect(await nameWith(saved)).toBe('first');
  expect(await nameWith('/etc/other.creds')).toBeUndefined();
  expect(await nameWith()).toBeUndefined();
});
