// Reads a join token from a flag, a file, standard input or the environment. The flag is the least safe source, because
// every user of the computer can read command lines.

import { type JoinToken, parseJoinToken } from '../../daemon/join/token-text.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { UsageError } from '../errors.ts';
import type { Io } from '../io.ts';

export interface TokenFlags {
  readonly token?: string;
  readonly tokenFile?: string;
}

/** Returns true if any source provides a token. */
export function hasJoinToken({ token, tokenFile }: TokenFlags, { env }: Pick<Io, 'env'>): boolean {
  return token !== undefined || tokenFile !== undefined || Boolean(env.TROUPE_TOKEN);
}

/** Errors: a UsageError if there is no token or it is not for `cluster`, `BAD_REQUEST` if it is malformed. */
export async function readJoinToken(
  flags: TokenFlags,
  io: Io,
  command: string,
  cluster?: string,
): Promise<JoinToken> {
  const token = parseJoinToken(await tokenText(flags, io, command), command === 'up');
  if (cluster !== undefined && cluster !== token.cluster)
    throw new UsageError(`the token is for cluster "${token.cluster}", not "${cluster}"`, command);
  return token;
}

async function tokenText({ token, tokenFile }: TokenFlags, io: Io, command: string): Promise<string> {
  if (token !== undefined && tokenFile !== undefined) {
    throw new UsageError('--token and --token-file cannot be used together', command);
  }
  const file = token === '-' ? '-' : tokenFile;
  if (file !== undefined) return readText(file, io);
  const text = token ?? io.env.TROUPE_TOKEN;
  if (!text) throw new UsageError('a token is needed: --token-file FILE, --token - or TROUPE_TOKEN', command);
  return text;
}

async function readText(file: string, io: Io): Promise<string> {
  if (file !== '-') {
    const [only, ...others] = await io.files(file);
    if (!only || others.length > 0) throw new UsageError(`error reading ${file}: it is not a file`);
    return new TextDecoder().decode(only.bytes);
  }
  const parts: Uint8Array[] = [];
  let size = 0;
  for await (const part of io.stdin.read(io.signal)) {
    parts.push(part);
    size += part.length;
    if (size > MAX_TOKEN_BYTES)
      throw new TroupeError('TOO_LARGE', 'standard input is not a token: it is too long');
  }
  return Buffer.concat(parts).toString();
}

const MAX_TOKEN_BYTES = 65_536;
