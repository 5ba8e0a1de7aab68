// Tells the subjects that exist only for replies.

/** The server gives such a reply subject to a request from another account. No client may name one. */
export function isImportedReply(subject: string | undefined): boolean {
  return subject?.startsWith('_R_.') === true;
}

/** An inbox with the default prefix or a private one, such as `_INBOX_shop`. No grant can name such a subject. */
export function isInbox(subject: string): boolean {
  return subject.startsWith('_INBOX') || isImportedReply(subject);
}
