// Tells the errors that mean "the system cannot answer yet" from those that break a rule.

const MAX_CAUSES = 5;

/** Throw it in a rule if the system cannot answer yet, as for the status 503. The check then tries again. */
export class NoAnswerError extends Error {
  override readonly name = 'NoAnswerError';
}

/** The name of the error, of its class, or of a class that this extends. */
const NAMES = new Set([
  'NoAnswerError',
  ...['TimeoutError', 'AbortError'],
  // NATS
  ...['ConnectionError', 'ClosedConnectionError', 'NoRespondersError'],
  // ioredis and node-redis
  ...['MaxRetriesPerRequestError', 'ClusterAllFailedError', 'SocketClosedUnexpectedlyError'],
  ...['ConnectionTimeoutError', 'SocketTimeoutError', 'ClientOfflineError', 'RootNodesUnavailableError'],
  // MongoDB
  ...['MongoNetworkError', 'MongoServerSelectionError'],
  ...['MongoOperationTimeoutError', 'MongoWaitQueueTimeoutError'],
]);

const CODES = new Set([
  // Node.js
  ...['ECONNREFUSED', 'ECONNRESET', 'ECONNABORTED', 'EPIPE', 'ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH'],
  ...['EHOSTDOWN', 'ENETDOWN', 'EAI_AGAIN', 'ERR_SOCKET_CONNECTION_TIMEOUT', 'ERR_STREAM_PREMATURE_CLOSE'],
  // fetch
  ...['UND_ERR_SOCKET', 'UND_ERR_CONNECT_TIMEOUT', 'UND_ERR_HEADERS_TIMEOUT', 'UND_ERR_BODY_TIMEOUT'],
  // Troupe's client
  ...['TIMEOUT', 'UNAVAILABLE', 'NO_HOST', 'UNSURE'],
  // PostgreSQL: a statement has timed out, or the server is stopping or starting.
  ...['57014', '57P01', '57P02', '57P03'],
  // Postgres.js
  ...['CONNECTION_CLOSED', 'CONNECT_TIMEOUT'],
  // mysql2
  ...['PROTOCOL_CONNECTION_LOST', 'PROTOCOL_SEQUENCE_TIMEOUT', 'ER_SERVER_SHUTDOWN'],
]);

/** For clients whose errors have no code. Each matches from the start, so that a rule's own message does not. */
const MESSAGES = [
  /^(fetch failed|terminated)$/,
  // pg
  /^Connection terminated (unexpectedly|due to connection timeout)$/,
  /^(Query read timeout|timeout expired|timeout exceeded when trying to connect)$/,
  /^Client has encountered a connection error/,
  // mysql2
  /^Can't add new command when connection is in closed state$/,
  // ioredis, and a Redis server that is starting or has no primary
  /^(Connection is closed\.$|Command timed out$|Socket timeout\. Expecting data|Stream isn't writeable)/,
  /^(LOADING|MASTERDOWN|CLUSTERDOWN) /,
  // NATS
  /^(connection (closed|disconnected)|JetStream system temporarily unavailable)$/,
  // gRPC
  /^(4 DEADLINE_EXCEEDED|14 UNAVAILABLE): /,
];

/** True for a timeout, a network error or a `NoAnswerError`, also if another error has it as its cause. */
export function isNoAnswer(error: unknown, depth = 0): boolean {
  if (typeof error !== 'object' || error === null || depth > MAX_CAUSES) return false;
  const { name = '', code = '', message = '', cause, errors } = error as AggregateError & { code?: string };
  if ([name, ...classesOf(error)].some((one) => NAMES.has(one)) || CODES.has(code)) return true;
  if (MESSAGES.some((pattern) => pattern.test(message))) return true;
  const inner: unknown[] = Array.isArray(errors) && errors.length > 0 ? errors : [cause];
  return inner.every((one) => isNoAnswer(one, depth + 1));
}

function classesOf(value: object): string[] {
  const prototype = Object.getPrototypeOf(value);
  return prototype ? [prototype.constructor?.name, ...classesOf(prototype)] : [];
}

/** Finds the error of node:assert, chai, Vitest, Jest or `writes.check`, also if a driver has wrapped it. */
export function assertionIn(error: unknown, depth = 0): object | undefined {
  if (typeof error !== 'object' || error === null || depth > MAX_CAUSES) return undefined;
  const { name, cause, errors } = error as Partial<AggregateError>;
  const names = `${name} ${error.constructor?.name}`;
  if (/AssertionError|JestExtendError|WritesError/.test(names) || 'matcherResult' in error) return error;
  const inner = [cause, ...(Array.isArray(errors) ? errors : [])];
  return inner.map((one) => assertionIn(one, depth + 1)).find(Boolean);
}
