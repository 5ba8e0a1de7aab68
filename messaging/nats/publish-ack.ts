// A JetStream stream that captures a request acknowledges it on the reply subject, usually before the real reply
// arrives. Replies carry no marker, so acknowledgements are recognized by their exact shape.
import type { Msg } from '@nats-io/transport-node';
import type { Headers } from '../ports.ts';
import { PREFIX } from '../subjects.ts';

const MAX_ACK_BYTES = 1_024;
const ACK_START = /^\{"(stream":|error":\{)/;
const ACK_FIELDS = new Set(['stream', 'seq', 'domain', 'duplicate', 'error']);

/** True if `reply` is a stream's acknowledgement, or rejection, of a request that was meant for a responder. */
export function isStrayAck(reply: Msg, subject: string, headers: Headers | undefined): boolean {
  if (!subject.startsWith(`${PREFIX}.`) || !isPublishAck(reply)) return false;
  // A message ID marks a deliberate publish to a stream. The pod behind a Service may reply with any body.
  return headers?.['Nats-Msg-Id'] === undefined && subject.split('.')[2] !== 'svc';
}

function isPublishAck(reply: Msg): boolean {
  const { data } = reply;
  if (data.length > MAX_ACK_BYTES) return false;
  const text = Buffer.from(data.buffer, data.byteOffset, data.length).toString('latin1');
  if (!ACK_START.test(text) || reply.headers) return false;
  try {
    const body = JSON.parse(text) as Record<string, unknown>;
    const hasPosition = typeof body.stream === 'string' && typeof body.seq === 'number';
    return hasPosition && Object.keys(body).every((field) => ACK_FIELDS.has(field));
  } catch {
    return false;
  }
}
