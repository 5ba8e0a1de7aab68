// Encodes a join token as one line of text that a user copies to another computer. It holds the cluster's addresses,
// the CA certificate, and a credential that permits only a join request. Anyone who has it can join, so it is a secret.
import { TroupeError } from '../../schemas/errors.ts';

export interface JoinToken {
  readonly cluster: string;
  /** Addresses of the NATS servers. */
  readonly servers: readonly string[];
  /** The CA certificate as PEM. Absent for servers that listen only on loopback. */
  readonly ca?: string;
  readonly id: string;
  /** The text of a `.creds` file. */
  readonly creds: string;
}

const PREFIX = 'troupe1.';
const MAX_TOKEN_LENGTH = 16_384;

export function encodeJoinToken(token: JoinToken): string {
  return PREFIX + Buffer.from(JSON.stringify(token)).toString('base64url');
}

/** Errors: `BAD_REQUEST`. The message never quotes the token. */
export function parseJoinToken(text: string, isForMember = false): JoinToken {
  const trimmed = text.trim();
  if (!trimmed.startsWith(PREFIX) || trimmed.length > MAX_TOKEN_LENGTH)
    throw malformedTokenError(isForMember);
  let value: Partial<JoinToken> | undefined;
  try {
    value = JSON.parse(
      Buffer.from(trimmed.slice(PREFIX.length), 'base64url').toString(),
    ) as Partial<JoinToken>;
  } catch {
    throw malformedTokenError(isForMember);
  }
  const { cluster, servers, ca, id, creds } = value ?? {};
  const texts = [cluster, id, creds, ...(Array.isArray(servers) ? servers : [undefined])];
  const isValid = texts.every((one) => typeof one === 'string' && one !== '') && servers!.length > 0;
  if (!isValid || (ca !== undefined && typeof ca !== 'string')) throw malformedTokenError(isForMember);
  return { cluster: cluster!, servers: servers!, ca, id: id!, creds: creds! };
}

function malformedTokenError(isForMember: boolean): TroupeError {
  return new TroupeError(
    'BAD_REQUEST',
    isForMember
      ? 'this is not a token: expected the whole token that troupe member invite prints'
      : 'this is not a token: expected the single line that troupe token create prints',
  );
}
