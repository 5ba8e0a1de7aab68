// JetStream's response to a request for one message of a stream.
import type { StoredMessage } from '../jetstream.ts';

export interface MessageInfo {
  readonly message?: { subject: string; seq: number; time: string; hdrs?: string; data?: string };
}

export function storedMessageOf({ message }: MessageInfo): StoredMessage | undefined {
  if (!message) return undefined;
  const [, seconds, fraction = ''] = /^(.*?)(?:\.(\d+))?Z$/.exec(message.time)!;
  return {
    subject: message.subject,
    sequence: message.seq,
    timeMicros: Date.parse(`${seconds}Z`) * 1_000 + Number(fraction.padEnd(6, '0').slice(0, 6)),
    headers: parseHeaders(Buffer.from(message.hdrs ?? '', 'base64').toString()),
    data: new Uint8Array(Buffer.from(message.data ?? '', 'base64')),
  };
}

/** True for a deletion by any KV client, and for the marker that a server writes when an entry expires. */
export function isDeleteMarker(headers: StoredMessage['headers']): boolean {
  const operation = headers['KV-Operation'];
  return operation === 'DEL' || operation === 'PURGE' || headers['Nats-Marker-Reason'] !== undefined;
}

function parseHeaders(text: string): StoredMessage['headers'] {
  const pairs = [...text.matchAll(/\r\n([^:\r\n]+):([^\r\n]*)/g)].map(([, name, value]) => [
    name,
    value!.trim(),
  ]);
  return Object.fromEntries(pairs.reverse());
}
