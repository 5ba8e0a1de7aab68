// A foreground process that joins with a token replaces no context but its own.
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Io } from '../../../../cli/io.ts';
import { contextFileOf, joinIfNeeded } from '../../../../cli/join/foreground.ts';
import { saveContext } from '../../../../daemon/context.ts';
import { silentTrace, systemClock } from '../../../../messaging/system/index.ts';

let root: string;
const at = (path: string) => join(root, path);
beforeEach(async () => {
  root = mkdtempSync('/tmp/troupe-context-');
  mkdirSync(at('own'));
  await saveContext(at('dev/context.json'), {
    cluster: 'dev',
    server: 'nats://a:1',
    creds: at('dev/nats/admin.creds'),
  });
});
afterEach(() => rmSync(root, { recursive: true }));

const optionsOf = (role: 'node' | 'host', directory: string, flags: { token?: string }) => {
  const io = { env: {}, signal: new AbortController().signal } as Io;
  return { role, directory: at(directory), flags, io, clock: systemClock() };
};

describe.each(['node', 'host'] as const)('a %s', (role) => {
  test('uses the context of its directory if it joins or has one', async () => {
    const fileFor = (flags: { token?: string }) =>
      contextFileOf(optionsOf(role, 'own', flags), at('dev/context.json'));
    expect([fileFor({ token: 'x' }), fileFor({})]).toEqual([at('own/context.json'), at('dev/context.json')]);
    await saveContext(at('own/context.json'), { cluster: 'dev', server: 'nats://a:1' });
    expect(fileFor({})).toBe(at('own/context.json'));
  });

  test("refuses to join in an administrator's directory", async () => {
    const contextFile = at('dev/context.json');
    const before = readFileSync(contextFile, 'utf8');
    const options = {
      ...optionsOf(role, 'dev', { token: 'x' }),
      name: 'n2',
      contextFile,
      trace: silentTrace,
    };
    await expect(joinIfNeeded(options)).rejects.toThrow('pass --directory with a new directory');
    expect(readFileSync(contextFile, 'utf8')).toBe(before);
  });
});
