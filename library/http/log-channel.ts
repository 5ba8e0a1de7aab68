// Reads and follows the public entries of an actor's log. The followers of an actor share one tail. One that has fallen
// behind it reads the store from its own position, so at most one range waits for a slow reader.
import { followLog } from '../../client/follow-log.ts';
import {
  generationOf,
  isSameLog,
  type LogQuery,
  type LogRange,
  readForward,
} from '../../messaging/actor-log.ts';
import { ABORTED } from '../../messaging/shared-abort.ts';
import type { PublicLogRange } from '../../schemas/custom/page-protocol.ts';
import { plainJson } from '../../schemas/custom/tagged-values.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Channel, Outlet } from './event-stream.ts';
import type { Services } from './parts.ts';
import type { SharedSources } from './shared-sources.ts';
import type { Target } from './snapshots.ts';

const NO_LOG: LogRange = { uid: '', first: 1, last: 0, entries: [] };

/** An actor that does not exist has an empty log. Errors: `GONE`, `UNAVAILABLE`, and what `publicLog` throws. */
export async function readPublicLog(
  services: Services,
  target: Target,
  query: LogQuery,
): Promise<PublicLogRange> {
  return publicRange(target, await storedRange(services, target, query), query.before);
}

function storedRange({ client }: Services, target: Target, query: LogQuery): Promise<LogRange> {
  return client.raw.ask('readlog', target.id, { body: query }).then(
    ({ value }) => value as LogRange,
    (error: unknown) => (hasCode(error, 'NOT_FOUND') ? NO_LOG : Promise.reject(error)),
  );
}

function publicRange(
  { definition }: Target,
  range: LogRange,
  before = Number.POSITIVE_INFINITY,
): PublicLogRange {
  const { uid, first, last, droppedAfter, next } = range;
  const through = range.entries.at(-1)?.position ?? Math.max(0, Math.min(last, before - 1));
  const entries = range.entries
    .map(({ position, value }) => ({ position, value: plainJson(definition.publicLog!(value)) }))
    .filter(({ value }) => value !== undefined);
  const from = range.entries[0]?.position ?? through + 1;
  return { uid, first, last, from, through, entries, droppedAfter, next };
}

function messageOf(range: PublicLogRange): string {
  return `id: ${range.through}:${range.uid}\ndata: ${JSON.stringify(range)}\n\n`;
}

type Position = Pick<PublicLogRange, 'uid' | 'through' | 'last'>;

export class LogTail {
  newest: { readonly range: PublicLogRange; readonly message: string } | undefined;
  /** A reader that is here continues with `newest`. */
  previous: Position | undefined;
  hasEnded = false;
  readonly #closed = new AbortController();

  constructor({ client, logFailure }: Services, target: Target, onChange: () => void) {
    const follow = async () => {
      const start = { last: 0, signal: this.#closed.signal };
      for await (const stored of followLog(client.raw.requester, target.id, start)) {
        const range = publicRange(target, stored);
        this.previous = this.newest?.range;
        this.newest = { range, message: messageOf(range) };
        onChange();
      }
    };
    void follow()
      .catch(logFailure)
      .then(() => {
        this.hasEnded = true;
        onChange();
      });
  }

  close(): void {
    this.#closed.abort(ABORTED);
  }
}

export class LogChannel implements Channel {
  readonly #services: Services;
  readonly #target: Target;
  readonly #outlet: Outlet;
  readonly #isAllowed: () => Promise<boolean>;
  #tail!: LogTail;
  /** Of the last range that the reader has, or that waits for it. */
  #position: Position = { uid: '', through: 0, last: 0 };
  #waiting: string[] = [];
  #isReading = false;

  constructor(services: Services, target: Target, outlet: Outlet, isAllowed: () => Promise<boolean>) {
    this.#services = services;
    this.#target = target;
    this.#outlet = outlet;
    this.#isAllowed = isAllowed;
  }

  /** Errors: those of `readPublicLog`; `GONE` for a position beyond the end. */
  async open(tails: SharedSources<LogTail>, query: LogQuery): Promise<Channel> {
    const { signal, wake, end } = this.#outlet;
    this.#show(query, await this.#services.firstRead(this.#target, query, () => this.#read(query)));
    this.#tail = tails.use(this.#target, signal, () => (this.#tail.hasEnded ? end() : wake()));
    return this;
  }

  take(): readonly string[] {
    if (this.#waiting.length === 0 && !this.#isReading && !this.#outlet.signal.aborted) this.#advance();
    return this.#waiting.splice(0);
  }

  #advance(): void {
    const { uid, through, last } = this.#position;
    const { range, message } = this.#tail.newest ?? {};
    const { previous } = this.#tail;
    // The reader is not authorized for another actor with the ID.
    if (uid && range && !isSameLog(range.uid, uid)) this.#outlet.end();
    else if (previous?.uid === uid && previous.through === through) this.#hold(range!, message!);
    else if (through < last || (range && isBehind(this.#position, range)))
      this.#catchUp(uid || range!.uid).then(this.#outlet.wake, (error: unknown) => {
        this.#services.logFailure(error);
        this.#outlet.end();
      });
  }

  async #catchUp(uid: string): Promise<void> {
    this.#isReading = true;
    // A page resumes right after a deletion, so it was authorized before the ID had its next owner.
    if (uid !== this.#position.uid && !(await this.#isAllowed())) return this.#outlet.end();
    const query = { after: this.#position.through, uid };
    this.#show(query, await this.#read(query));
  }

  #read(query: LogQuery): Promise<LogRange> {
    return readForward(query, (one) => storedRange(this.#services, this.#target, one));
  }

  #show(query: LogQuery, stored: LogRange): void {
    const range = publicRange(this.#target, stored);
    if (range.last < (range.droppedAfter ?? query.after ?? 0))
      throw new TroupeError('GONE', `the log ends at ${range.last}`);
    this.#isReading = false;
    this.#hold(range, messageOf(range));
  }

  #hold({ uid, through, last }: PublicLogRange, message: string): void {
    this.#position = { uid, through, last };
    this.#waiting = [message];
  }
}

function isBehind({ uid, through }: Position, end: Position): boolean {
  return (generationOf(uid) - generationOf(end.uid) || through - end.last) < 0;
}
