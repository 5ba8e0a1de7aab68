// Names the user's streams and volumes that `troupe down` is about to erase.
import { nameList } from '../daemon/store/saved-stream.ts';
import { RESERVED_NAME } from '../schemas/jetstream/reach.ts';

/** `streams` are those that have messages on the disk, including Troupe's own. */
export function describeErasure(streams: readonly string[], volumes: readonly string[]): string[] {
  const own = [...new Set(streams)].filter((name) => !RESERVED_NAME.test(name)).sort();
  return [
    ...(own.length > 0 ? [`Streams and buckets to erase, with their messages: ${nameList(own)}`] : []),
    ...(volumes.length > 0 ? [`Persistent volumes to erase: ${nameList(volumes.toSorted())}`] : []),
  ];
}
