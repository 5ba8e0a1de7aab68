// Finds out whether a message that keeps failing can ever be delivered.
import { decode, decodeReply, encode } from '../../../messaging/envelope.ts';
import { fromToken, idOfKey } from '../../../messaging/identity.ts';
import { subjectMatches } from '../../../messaging/memory/subject-tree.ts';
import { isLeaderless } from '../../../messaging/nats/followers.ts';
import { type ApiError, JS_ERROR } from '../../../messaging/nats/jetstream-errors.ts';
import type { Message } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { definitionKind, HOSTED } from '../../../schemas/custom/definition.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Publication } from '../../runtime/index.ts';

type Request = (subject: string, data?: Uint8Array) => Promise<Message>;

/** The part of a stream's info that decides whether it can take a message. */
export interface StreamFitness {
  readonly error?: ApiError;
  readonly cluster?: { readonly name?: string; readonly leader?: string };
  readonly config?: {
    readonly subjects?: readonly string[];
    readonly no_ack?: boolean;
    readonly max_bytes?: number;
  };
}

const NO_STREAM: readonly unknown[] = [
  JS_ERROR.streamNotFound,
  JS_ERROR.notEnabled,
  JS_ERROR.notEnabledForAccount,
];

/** The error if the cluster confirms that no service can host the receiver. Rejects if it cannot tell. */
export async function missingKind(
  request: Request,
  subjects: Subjects,
  to: string,
): Promise<TroupeError | undefined> {
  const name = fromToken(idOfKey(to).plural);
  try {
    const reply = await request(subjects.api('get', { plural: definitionKind.plural, namespace: '', name }));
    if ((decodeReply(reply) as KubeObject).metadata.annotations?.[HOSTED]) return undefined;
    return new TroupeError('NOT_FOUND', `${name} accept no events: only kinds from defineKind do`);
  } catch (error) {
    if (!hasCode(error, 'NOT_FOUND')) throw error;
    return new TroupeError('NOT_FOUND', `the server doesn't have a resource type "${name}"`);
  }
}

/** The error if the stream is missing, or its configuration rules the message out. Rejects if NATS cannot tell. */
export async function unfitStream(
  request: Request,
  { stream, subject }: Publication,
  dataBytes: number,
): Promise<TroupeError | undefined> {
  const reply = await request(`$JS.API.STREAM.INFO.${stream}`, encode({ subjects_filter: subject }));
  const { error, config, cluster } = decode(reply.data) as StreamFitness;
  if (NO_STREAM.includes(error?.err_code))
    return new TroupeError('NOT_FOUND', `stream "${stream}" not found`);
  // Without a leader, a subject that the server maps to one of the stream's fails too.
  if (!config || isLeaderless(cluster)) return undefined;
  const { subjects = [], no_ack: isSilent, max_bytes: maxBytes = -1 } = config;
  if (!subjects.some((pattern) => subjectMatches(pattern, subject)))
    return new TroupeError('NOT_FOUND', `stream "${stream}" does not capture the subject "${subject}"`);
  if (isSilent)
    return new TroupeError('BAD_REQUEST', `stream "${stream}" has "no_ack", so it confirms no message`);
  if (maxBytes <= 0 || dataBytes <= maxBytes) return undefined;
  return new TroupeError('TOO_LARGE', `the message exceeds "max_bytes" of stream "${stream}"`);
}
