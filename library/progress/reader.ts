// Collects the progress of one actor, for all its followers in this process. The actor's record says which invocations
// run, so a text needs no message for its end.
import { wantedInvocations } from '../../actors/machines/index.ts';
import type { ActorRecord } from '../../actors/runtime/index.ts';
import type { Requester } from '../../client/request.ts';
import { decode } from '../../messaging/envelope.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { orElse } from '../../schemas/errors.ts';
import { PROGRESS_LIMITS as LIMITS, type ProgressPiece } from './protocol.ts';

/** How long the invocations have to answer a request for their texts. */
const ANSWER_MS = 1_000;

/** One edition. Its text only grows. */
export type ProgressText = Omit<ProgressPiece, 'at' | 'text'> & { text: string };

export class ProgressReader {
  readonly close: () => void;
  readonly #texts = new Map<string, ProgressText>();
  readonly #request: () => void;
  #isComplete = false;

  constructor({ bus, clock, subjects }: Requester, id: ActorId, onChange: () => void) {
    let requestedAt = Number.NEGATIVE_INFINITY;
    this.#request = () => {
      if (clock.monotonic() - requestedAt < LIMITS.resendMs) return;
      requestedAt = clock.monotonic();
      // If this fails, the next heartbeat shows the gap again.
      orElse(undefined, () => bus.publish(subjects.progressRequest(id), new Uint8Array()));
    };
    const subscription = bus.subscribe(subjects.progress(id), ({ data }) => {
      const piece = orElse(undefined, () => decode(data));
      if (isPiece(piece) && this.#add(piece)) onChange();
    });
    const timer = clock.after(ANSWER_MS, () => {
      this.#isComplete = true;
      onChange();
    });
    this.close = () => {
      subscription.unsubscribe();
      timer.cancel();
    };
    this.#request();
  }

  /** By name, the texts of the invocations that run in this record. Undefined while they may still be on their way. */
  textsAt(revision: number, record: ActorRecord | undefined): Map<string, ProgressText> | undefined {
    const running = wantedInvocations(record);
    const found = new Map<string, ProgressText>();
    for (const [key, one] of this.#texts) {
      if (one.uid !== record?.object.metadata.uid || !running.includes(one.ref)) {
        // A piece can arrive before the commit that started its invocation.
        if (one.edition[0] < revision) this.#texts.delete(key);
      } else if (one.edition[0] >= (found.get(one.name)?.edition[0] ?? 0)) found.set(one.name, one);
    }
    return this.#isComplete || found.size > 0 || running.length === 0 ? found : undefined;
  }

  /** Returns true if a text has changed. */
  #add({ at, text, ...source }: ProgressPiece): boolean {
    const key = `${source.uid} ${source.ref} ${source.name}`;
    const known = this.#texts.get(key);
    if (!known && this.#texts.size >= LIMITS.texts) return false;
    const order = known
      ? (source.edition.map((n, index) => n - known.edition[index]!).find(Boolean) ?? 0)
      : 1;
    if (order < 0) return false;
    const current = order === 0 ? known! : { ...source, text: '' };
    if (at > current.text.length) {
      this.#request();
      return false;
    }
    const added = text.slice(current.text.length - at);
    current.text += added;
    this.#texts.set(key, current);
    return order > 0 || added !== '';
  }
}

function isPiece(value: unknown): value is ProgressPiece {
  const { name, edition, at, text } = Object(value) as ProgressPiece;
  const hasFields = typeof name === 'string' && typeof text === 'string' && Array.isArray(edition);
  return hasFields && at >= 0 && at + text.length <= LIMITS.length;
}
