// A token as a person carries it from one machine to another: one line of text that holds where the cluster is, how to
// know its servers, and a credential that may only ask to join. Whoever has it can join: it is a secret.
import { TroupeError } from '../../schemas/errors.ts';

export interface JoinToken {
  readonly cluster: string;
  /** Addresses of the NATS servers. */
  readonly servers: readonly string[];
  /** Certificate of the authority, as PEM; absent for servers that only listen on loopback. */
  readonly ca?: string;
  readonly id: string;
  /** The text of a `.creds` file. */
  readonly creds: string;
}

const PREFIX = 'troupe1.';
const LONGEST = 16_384;

export function tokenText(token: JoinToken): string {
  return PREFIX + Buffer.from(JSON.stringify(token)).toString('base64url');
}

/** Errors: `BAD_REQUEST`; the text is never quoted. */
export function readTokenText(text: string): JoinToken {
  const trimmed = text.trim();
  if (!trimmed.startsWith(PREFIX) || trimmed.length > LONGEST) throw rubbish();
  let value: Partial<JoinToken> | undefined;
  try {
    value = JSON.parse(
      Buffer.from(trimmed.slice(PREFIX.length), 'base64url').toString(),
    ) as Partial<JoinToken>;
  } catch {
    throw rubbish();
  }
  const { cluster, servers, ca, id, creds } = value ?? {};
  const texts = [cluster, id, creds, ...(Array.isArray(servers) ? servers : [undefined])];
  const isSound = texts.every((one) => typeof one === 'string' && one !== '') && servers!.length > 0;
  if (!isSound || (ca !== undefined && typeof ca !== 'string')) throw rubbish();
  return { cluster: cluster!, servers: servers!, ca, id: id!, creds: creds! };
}

function rubbish(): TroupeError {
  return new TroupeError(
    'BAD_REQUEST',
    'this is not a token: expected the single line that troupe token create prints',
  );
}
