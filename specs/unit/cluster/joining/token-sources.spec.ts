// The sources from which a join token can be read.

import type { Io } from '../../../../cli/io.ts';
import { readJoinToken } from '../../../../cli/join/token-source.ts';
import { encodeJoinToken } from '../../../../daemon/join/token-text.ts';

const token = { cluster: 'dev', servers: ['nats://a:1'], id: 'x', creds: 'c' };
const text = encodeJoinToken(token);
const bytes = (value: string) => new TextEncoder().encode(value);

function ioOf({ input = '', env = {} }: { input?: string; env?: Record<string, string> }): Io {
  return {
    env,
    signal: new AbortController().signal,
    files: async (path: string) => [{ name: path, bytes: bytes(`${text}\n`) }],
    stdin: {
      async *read() {
        yield bytes(input.slice(0, 10));
        yield bytes(input.slice(10));
      },
    },
  } as unknown as Io;
}

test.each([
  ['the flag', { token: text }, {}],
  ['a file', { tokenFile: '/run/token' }, {}],
  ['standard input', { token: '-' }, { input: `${text}\n` }],
  ['standard input as a file', { tokenFile: '-' }, { input: text }],
  ['the environment', {}, { env: { TROUPE_TOKEN: text } }],
] as const)('reads a token from %s', async (_where, flags, io) => {
  expect(await readJoinToken(flags, ioOf(io), 'node')).toEqual(token);
});

test.each([
  [{ token: text, tokenFile: 'x' }, {}, '--token and --token-file cannot be used together'],
  [{}, {}, 'a token is needed: --token-file FILE, --token - or TROUPE_TOKEN'],
  [{ token: '-' }, { input: 'x'.repeat(70_000) }, 'standard input is not a token: it is too long'],
  [{ token: 'x' }, {}, 'this is not a token: expected the single line that troupe token create prints'],
] as const)('rejects the flags %j', async (flags, io, message) => {
  await expect(readJoinToken(flags, ioOf(io), 'node')).rejects.toThrow(message);
});

test.each([{ token: text.slice(0, 30) }, { token: '-' }])(
  'a truncated member token names its command: %j',
  async (flags) => {
    await expect(readJoinToken(flags, ioOf({ input: text.slice(4) }), 'up')).rejects.toThrow(
      'troupe member invite',
    );
  },
);
