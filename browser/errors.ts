// The errors of a page's requests, and which of them another attempt can overcome.

/**
 * `code` is one of Troupe's error codes. After `TIMEOUT` or `INTERNAL` without `applied`, the outcome of an event is
 * unknown. The `cause` of such a `TIMEOUT` is the error of the last attempt, such as a 401.
 */
export class RemoteError extends Error {
  override readonly name = 'RemoteError';
  readonly code: string;
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;
  /** True if the event is known to be applied. */
  readonly applied: boolean;
  /** True if the actor has refused the event with `refuse`. The message is then its reason. */
  declare readonly refused?: true;

  constructor(
    status: number,
    problem: { code: string; message: string; applied?: boolean; refused?: boolean },
  ) {
    super(problem.message);
    this.status = status;
    this.code = problem.code;
    this.applied = problem.applied === true;
    if (problem.refused) this.refused = true;
  }
}

/** Statuses of the handler and of proxies after which the same request may succeed. */
export const isTransient = ({ status, applied }: RemoteError): boolean =>
  !applied && [0, 408, 429, 502, 503, 504].includes(status);

/** The handler has not applied an event that it answers with 503. A proxy, whose errors have no code, may have. */
export const mayBeApplied = ({ status, code }: RemoteError): boolean =>
  status !== 429 && (status !== 503 || code === 'INTERNAL');

/** The actor's exceptions, and the errors that the server marks as outcomes. Any other describes only its attempt. */
export const outcomes = new WeakSet<RemoteError>();

async function errorOf(response: Response): Promise<RemoteError> {
  const { status } = response;
  const problem = (await response.json().catch(() => {})) as RemoteError | undefined;
  const known: Record<number, string> = { 401: 'UNAUTHORIZED', 403: 'FORBIDDEN', 404: 'NOT_FOUND' };
  const foreign = { code: known[status] ?? 'INTERNAL', message: `the server answered ${status}` };
  if (typeof problem?.code !== 'string') return new RemoteError(status, foreign);
  const error = new RemoteError(status, problem);
  if (typeof problem.applied === 'boolean' || problem.code === 'STEP_FAILED') outcomes.add(error);
  return error;
}

/** A server that answers every path with its page would otherwise be asked again and again. */
export async function check(response: Response, type: string): Promise<void> {
  if (!response.ok) throw await errorOf(response);
  if (!response.headers.get('content-type')?.startsWith(type))
    throw new RemoteError(response.status, {
      code: 'BAD_REQUEST',
      message: 'the URL is not that of an actor',
    });
}

export function asRemoteError(error: unknown): RemoteError {
  return error instanceof RemoteError ? error : new RemoteError(0, { code: 'TIMEOUT', message: `${error}` });
}

export function backOff(failures: number): Promise<void> {
  const fullMs = Math.min(100 * 2 ** failures, 5_000);
  return new Promise((resolve) => setTimeout(resolve, (fullMs * (1 + Math.random())) / 2));
}
