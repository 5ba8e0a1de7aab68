// A wildcard subscription keeps NATS from reporting "no responders" for the subjects that its process does not serve.
// The process then sends that status itself, and every NATS client takes it for the server's.
import { TroupeError } from '../schemas/errors.ts';
import type { Headers, Message } from './ports.ts';

const MARK = 'Troupe-No-Responders';
const EMPTY = new Uint8Array(0);

/** The sender takes this as proof that the request was not delivered, so no other subscriber may have received it. */
export function decline(message: Message): void {
  message.respond(EMPTY, { [MARK]: '1' });
}

/** For the adapters: true for the headers of {@link decline}. */
export function isDeclined(headers: Headers | undefined): boolean {
  return headers?.[MARK] !== undefined;
}

export function noResponders(subject: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `${subject}: no responders`, { details: { noResponders: true } });
}
