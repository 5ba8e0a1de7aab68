// Says what a message on a program's connection means, in the user's subjects and values.

import { type AckAddress, ackAddressOf } from '../../messaging/nats/frames.ts';
import type { Verb } from './faults.ts';
import { type Place, placeOf } from './places.ts';
import { headerOf, jsonOf, type Message, statusOf } from './protocol.ts';
import type { HttpCall } from './real/http-stand-in.ts';
import type { Values } from './values.ts';

export interface Operation {
  /** Absent if no fault applies. */
  readonly verb?: Verb;
  /** The part of a fault's ID that is equal in all runs: a stream, a bucket, a first token or a method. */
  readonly target: string;
  readonly noun: string;
  /** Continues the name of the instance. */
  readonly text: string;
  readonly place?: Place;
  readonly address?: AckAddress;
  /** Whether a write names the sequence that it expects. */
  readonly isConditional?: boolean;
}

const OTHER_ACKS: Readonly<Record<string, string>> = {
  '-NAK': 'asks for a redelivery of',
  '+WPI': 'still works on',
};
const READ = /^\$JS\.API\.(?:DIRECT|STREAM\.MSG)\.GET\.([^.]+)(?:\.(.+))?$/;

const firstToken = (subject: string): string => subject.split('.', 1)[0]!;
const nameOf = ({ sort, group, name }: Place): string => (sort === 'bucket' ? `${group}.${name}` : name);
export const isSystemSubject = (subject: string): boolean => /^(\$(JS|SYS)\.|_INBOX)/.test(subject);

/** A message from the program. `stream` stores its subject. Undefined for pulls and other calls of the API. */
export function sent(
  { subject, reply, head, data }: Message,
  stream: string | undefined,
  values: Values,
): Operation | undefined {
  const address = ackAddressOf(subject);
  if (address) {
    const name = `${address.stream} ${address.sequence}`;
    const body = data.toString('latin1', 0, 4);
    const text = `${OTHER_ACKS[body] ?? (body === '+TER' ? 'terminates' : 'acknowledges')} ${name}`;
    return {
      verb: OTHER_ACKS[body] ? undefined : 'ack',
      target: address.stream,
      noun: `the acknowledgement of ${name}`,
      text,
      address,
    };
  }
  const [, source, key] = READ.exec(subject) ?? [];
  if (source) {
    const place = placeOf(
      `${key ?? jsonOf<{ last_by_subj?: string }>(data)?.last_by_subj ?? source}`,
      source,
    );
    return {
      verb: 'get',
      target: place.group,
      noun: `the read of ${nameOf(place)}`,
      text: `reads ${nameOf(place)}`,
      place,
    };
  }
  if (isSystemSubject(subject)) return undefined;
  const place = placeOf(subject, stream);
  const name = nameOf(place);
  const revision = headerOf(head, 'Nats-Expected-Last-Subject-Sequence');
  const isConditional = (revision ?? headerOf(head, 'Nats-Expected-Last-Sequence')) !== undefined;
  if (place.sort === 'bucket') {
    const action = revision === undefined ? 'puts' : revision === '0' ? 'creates' : 'updates';
    const text = headerOf(head, 'KV-Operation')
      ? `deletes ${name}`
      : `${action} ${name} = ${values.show(data)}`;
    return {
      verb: reply ? 'put' : 'publish',
      target: place.group,
      noun: `the write of ${name}`,
      text,
      place,
      isConditional,
    };
  }
  const id = headerOf(head, 'Nats-Msg-Id');
  const content = `${name} ${values.show(data)}${id ? ` with ID ${values.show(id)}` : ''}`;
  const target = stream ?? firstToken(subject);
  if (reply && !stream)
    return { verb: 'request', target, noun: `the request to ${name}`, text: `requests ${content}`, place };
  return {
    verb: reply ? 'store' : 'publish',
    target,
    noun: `the publish to ${name}`,
    text: `publishes ${content}`,
    place,
    isConditional,
  };
}

export function replied(request: Place, { data }: Message, values: Values): Operation {
  return {
    verb: 'reply',
    target: firstToken(request.name),
    noun: `the reply to ${request.name}`,
    text: `replies ${values.show(data)}`,
    place: request,
  };
}

/** A message for the program. Undefined for replies and status messages. */
export function received(message: Message, values: Values): Operation | undefined {
  const { subject, reply, data } = message;
  const address = ackAddressOf(reply);
  if (!address && (statusOf(message) || isSystemSubject(subject))) return undefined;
  const place = placeOf(subject, address?.stream);
  const content = `${nameOf(place)} ${values.show(data)}`;
  if (!address)
    return { verb: 'receive', target: firstToken(subject), noun: subject, text: `gets ${content}`, place };
  const name = `${address.stream} ${address.sequence}`;
  const text = `gets ${name}${address.deliveries > 1 ? ' again' : ''}: ${content}`;
  return { verb: 'deliver', target: address.stream, noun: `the delivery of ${name}`, text, place, address };
}

export function called({ method, path, data, idempotencyKey }: HttpCall, values: Values): Operation {
  const key = idempotencyKey ? ` with key ${values.show(idempotencyKey)}` : '';
  return {
    verb: ['GET', 'HEAD', 'OPTIONS'].includes(method) ? 'fetch' : 'http',
    target: method,
    noun: `${method} ${path}`,
    text: `sends ${method} ${path} ${values.show(data)}${key}`,
    place: { sort: 'http', group: method, name: path },
  };
}

/** What the reply adds to the text of an operation. */
export function outcomeText({ verb }: Operation, reply: Message, values: Values): string {
  const status = statusOf(reply);
  if (status) return status === '404' ? ': nothing' : ` (status ${status})`;
  if (verb === 'request' || (verb === 'get' && reply.head))
    return `: ${values.show(reply.data) || 'nothing'}`;
  type Body = { error?: { description: string }; duplicate?: boolean; message?: { data?: string } };
  const { error, duplicate, message } = jsonOf<Body>(reply.data) ?? {};
  if (verb === 'get') return `: ${values.show(Buffer.from(message?.data ?? '', 'base64')) || 'nothing'}`;
  return error ? ` (refused: ${error.description})` : duplicate ? ' (a duplicate)' : '';
}
