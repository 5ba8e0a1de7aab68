// Caches the JSON of implied `managedFields`. Objects with the same fields, such as the pods of a ReplicaSet, differ
// only in the time, so an entry keeps its time and the digest of the rest.
import { sha256 } from '../../../messaging/system/digest.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { RecentCache, type ViewEntry } from '../../runtime/index.ts';
import { withImpliedManager } from '../verbs/ownership/update.ts';

const CACHE_BYTES = 8 * 1024 * 1024;
/** The memory of a cached shape besides its text. */
const SHAPE_BYTES = 512;

/** What an entry remembers. */
export interface ImpliedFields {
  time?: string;
  /** Empty if the object implies none. */
  digest?: string;
}

/** The JSON before and after the time. */
interface Shape {
  readonly digest: string;
  readonly start: string;
  readonly end: Uint8Array;
}

const shapes = new RecentCache<Shape>(CACHE_BYTES);

/** The parts of `<before>,"managedFields":[…]`, for an object that stores none. It fills in `known`. */
export function withImpliedJson(
  before: string,
  entry: ViewEntry,
  kind: Kind,
  known: ImpliedFields,
): Uint8Array[] {
  const shape =
    known.digest === '' ? undefined : (shapes.get(known.digest ?? '') ?? shapeOf(entry, kind, known));
  return shape ? [Buffer.from(before + shape.start + known.time), shape.end] : [Buffer.from(before)];
}

function shapeOf({ record: { object } }: ViewEntry, kind: Kind, known: ImpliedFields): Shape | undefined {
  const { managedFields } = withImpliedManager(object, kind).metadata;
  known.digest = '';
  if (!managedFields) return undefined;
  const text = `,"managedFields":${JSON.stringify(managedFields)}`;
  const time = JSON.stringify(object.metadata.creationTimestamp);
  const at = text.indexOf(time);
  const [start, end] = [text.slice(0, at), text.slice(at + time.length)];
  const digest = sha256(`${start}\n${end}`);
  let shape = shapes.get(digest);
  if (!shape) {
    // A slice would keep its whole string, and a small Buffer its whole pool.
    shape = { digest, start: structuredClone(start), end: new TextEncoder().encode(end) };
    shapes.set(digest, shape, shape.end.length + SHAPE_BYTES);
  }
  [known.time, known.digest] = [time, shape.digest];
  return shape;
}
