// What a connection must know of the prefix under which administrators manage the application account's streams
// (see application-api.ts).

/** The next token is a secret. */
export const PRIVATE_API = '$JS.ACK.api.';

/** Consumers subscribe to these requests in their own account, so the private prefix does not lead to them. */
export const SERVED_IN_ACCOUNT = ['CONSUMER.MSG.NEXT', 'CONSUMER.RESET'];

export function isServedInAccount(subject: string): boolean {
  return SERVED_IN_ACCOUNT.some((verb) => subject.startsWith(`$JS.API.${verb}.`));
}
