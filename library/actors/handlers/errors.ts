// The exception or the refusal of a handler or a query, as it is stored and as a caller in the library gets it.
import { type CallEnd, isRefuseAction, Refusal, showStored, toJson } from '../../../actors/machines/index.ts';
import { plainJson, reportLostValue } from '../../../schemas/custom/tagged-values.ts';
import { type ErrorCode, hasCode, orElse, TroupeError } from '../../../schemas/errors.ts';
import { withoutLastLines } from '../../../schemas/last-lines.ts';

/** A record holds the state twice, with its status, and one large result. Together they fit in a message of 1 MiB. */
const MAX_VALUE_BYTES = 256 * 1024;
const MAX_ERROR_FIELDS = 100;
const MAX_ERROR_FIELDS_BYTES = 4 * 1024;
const MAX_MESSAGE_LENGTH = 1_000;
const WRONG_REFUSE = 'the imported refuse is an action for machines; take refuse from the first argument';

/** The errors of a request whose messages can contain an exception of its receiver. */
const QUOTING_CODES: readonly ErrorCode[] = ['STEP_FAILED', 'UNREACHABLE', 'QUARANTINED'];

/** The exceptions of handlers whose messages contain that of a failed call. */
const quoting = new WeakSet<object>();

/** Returns what the handler throws. `failures` are the messages of the errors that its calls have got. */
export function markedIfQuoting(thrown: unknown, failures: Iterable<string>): unknown {
  const { message = thrown, cause } = Object(thrown) as { message?: unknown; cause?: unknown };
  const text = orElse('', () => String(message));
  // A handler can also call through a client.
  const ofClients = [thrown, cause].flatMap((one) => (hasCode(one, ...QUOTING_CODES) ? one.message : []));
  if (![...failures, ...ofClients].some((one) => one && text.includes(one))) return thrown;
  const error = typeof thrown === 'object' && thrown ? thrown : new Error(text);
  quoting.add(error);
  return error;
}

/** Copies the exception's own fields from `details.fields` to the error, except names that it has, such as `code`. */
export function throwWithOwnFields(error: unknown): never {
  if (!hasCode(error, 'STEP_FAILED')) throw error;
  const own = Object.entries(error.details.fields ?? {}).filter(([field]) => !(field in error));
  throw Object.assign(error, Object.fromEntries(own));
}

export function refuse(reason: string): never {
  if (typeof reason !== 'string') throw new TypeError('refuse takes the reason, as a string');
  throw new Refusal(reason.slice(0, MAX_MESSAGE_LENGTH));
}

/** The imported `refuse` only makes an action, so a handler that returns it would commit its changes. */
export function checkResult(result: unknown): void {
  if (isRefuseAction(result)) throw new TypeError(WRONG_REFUSE);
}

export function errorOf(thrown: unknown): NonNullable<CallEnd['error']> {
  if (thrown instanceof Refusal) return { name: thrown.name, message: thrown.message, isRefusal: true };
  if (isRefuseAction(thrown)) return { name: 'TypeError', message: WRONG_REFUSE };
  const { name = 'Error', message = thrown } = Object(thrown) as { name?: unknown; message?: unknown };
  return {
    name: orElse('Error', () => String(name)).slice(0, 100),
    message: orElse('', () => withoutLastLines(String(message))).slice(0, MAX_MESSAGE_LENGTH),
    fields: typeof thrown === 'object' && thrown ? ownFieldsOf(thrown) : undefined,
    ...(quoting.has(thrown as object) && { quotesOtherActor: true }),
  };
}

/** Errors often hold sockets and responses, so a field is omitted unless it can be stored and fits. */
function ownFieldsOf(error: object): object | undefined {
  const kept: [string, unknown][] = [];
  for (const field of Object.keys(error).slice(0, MAX_ERROR_FIELDS)) {
    if (['name', 'message', 'stack', 'cause'].includes(field)) continue;
    const value = orElse(undefined, () => showStored(toJson(Reflect.get(error, field), field, () => {})));
    if (value !== undefined && sizeOf([...kept, [field, value]]) <= MAX_ERROR_FIELDS_BYTES)
      kept.push([field, value]);
  }
  return kept.length > 0 ? Object.fromEntries(kept) : undefined;
}

/** Fails the call for a value that its commit would refuse, which would leave the actor stuck. */
export function storedForm(value: unknown, name: string): unknown {
  const stored = toJson(value, name, () => {});
  const bytes = sizeOf(stored);
  if (bytes <= MAX_VALUE_BYTES) return stored;
  throw new TroupeError('TOO_LARGE', `${name} has ${bytes} bytes, and the limit is ${MAX_VALUE_BYTES}`);
}

/** The result of a call, as it is stored and as its caller gets it. Errors: `TOO_LARGE`. */
export function storedResult(
  result: unknown,
  method: string,
  report?: (error: unknown, method: string) => void,
): unknown {
  const json = plainJson(result);
  storedForm(json, 'the result');
  reportLostValue(result, method, report);
  return json;
}

function sizeOf(json: unknown): number {
  return Buffer.byteLength(JSON.stringify(json) ?? '');
}
