// Where a token comes from: a flag, a file, standard input or the environment. Command lines can be read by everybody
// on the machine, so the flag is the worst of these.

import { type JoinToken, readTokenText } from '../../daemon/join/token-text.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { UsageError } from '../errors.ts';
import type { Io } from '../io.ts';

export interface TokenFlags {
  readonly token?: string;
  readonly tokenFile?: string;
}

/** Whether one was given at all. */
export function isGiven({ token, tokenFile }: TokenFlags, { env }: Io): boolean {
  return token !== undefined || tokenFile !== undefined || Boolean(env.TROUPE_TOKEN);
}

/** Errors: a UsageError when there is none, `BAD_REQUEST` when it is none. */
export async function givenToken(
  { token, tokenFile }: TokenFlags,
  io: Io,
  command: string,
): Promise<JoinToken> {
  if (token !== undefined && tokenFile !== undefined) {
    throw new UsageError('--token and --token-file cannot be used together', command);
  }
  const file = token === '-' ? '-' : tokenFile;
  if (file !== undefined) return readTokenText(await textOf(file, io));
  const text = token ?? io.env.TROUPE_TOKEN;
  if (!text) throw new UsageError('a token is needed: --token-file FILE, --token - or TROUPE_TOKEN', command);
  return readTokenText(text);
}

async function textOf(file: string, io: Io): Promise<string> {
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
    if (size > LONGEST) throw new TroupeError('TOO_LARGE', 'standard input is not a token: it is too long');
  }
  return Buffer.concat(parts).toString();
}

const LONGEST = 65_536;
