// Splits byte streams into messages: by a two-byte length prefix for DNS over TCP, and by lines for the DNS process.
import type { Readable } from 'node:stream';

const LENGTH_BYTES = 2;

export function frameMessage(message: Uint8Array): Uint8Array {
  const out = new Uint8Array(message.length + LENGTH_BYTES);
  out[0] = message.length >> 8;
  out[1] = message.length & 0xff;
  out.set(message, LENGTH_BYTES);
  return out;
}

/** Splits a byte stream into messages. Buffers at most one incomplete message. */
export class FrameDecoder {
  private rest: Uint8Array = new Uint8Array(0);

  push(chunk: Uint8Array): Uint8Array[] {
    let all = chunk;
    if (this.rest.length > 0) {
      all = new Uint8Array(this.rest.length + chunk.length);
      all.set(this.rest);
      all.set(chunk, this.rest.length);
    }
    const messages: Uint8Array[] = [];
    let at = 0;
    while (all.length - at >= LENGTH_BYTES) {
      const end = at + LENGTH_BYTES + all[at]! * 256 + all[at + 1]!;
      if (end > all.length) break;
      messages.push(all.subarray(at + LENGTH_BYTES, end));
      at = end;
    }
    this.rest = all.subarray(at);
    return messages;
  }
}

/** Ends when the stream ends or fails. Unlike readline, it drops the incomplete line of a sender that was killed. */
export async function* linesOf(stream: Readable): AsyncGenerator<string, void> {
  let rest = '';
  try {
    for await (const chunk of stream.setEncoding('utf8')) {
      const lines = (chunk as string).split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop()!;
      yield* lines;
    }
  } catch {
    // The other side is gone.
  }
}
