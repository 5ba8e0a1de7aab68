// Decodes DNS queries and encodes responses, with EDNS(0). Malformed queries are rejected or dropped here. Pure, and
// the only file that uses dns-packet.

import { decode, encode, type Packet, type Answer as PacketRecord } from 'dns-packet';
import type { DnsTransport } from '../../../ports/dns-sockets.ts';
import { type Answer, type DnsRecord, type Question, RCODE, TTL_SECONDS } from './records.ts';
import {
  dataViewOf,
  FLAG,
  HEADER_BYTES,
  OPT,
  questionEnd,
  truncateMessage,
  withQuestion,
} from './wire-format.ts';

/** Maximum message sizes: over UDP without EDNS, over UDP with EDNS, and over TCP with its two-byte length prefix. */
export const PLAIN_UDP_BYTES = 512;
export const EDNS_BYTES = 1_232;
export const MAX_TCP_BYTES = 65_535;
const OPT_BYTES = 11;
const AUTHORITATIVE = 0x0400;
const OPCODE = 0x7800;
const IN = 1;
const DNSSEC_OK = 0x8000;
const CNAME_TARGET_TYPES: ReadonlySet<string> = new Set(['A', 'AAAA', 'CNAME', 'SRV', 'TXT']);

export interface Query {
  readonly id: number;
  /** The header flags as received. */
  readonly flags: number;
  readonly rawQuestion: Uint8Array;
  readonly question: Question;
  readonly edns: { readonly bytes: number; readonly isDnssec: boolean } | undefined;
}

/** A valid query, an error response for an invalid one, or undefined for a message that is dropped. */
export type ParsedQuery = { readonly query: Query } | { readonly refusal: Uint8Array } | undefined;

export function readQuery(bytes: Uint8Array): ParsedQuery {
  if (bytes.length < HEADER_BYTES) return undefined;
  const view = dataViewOf(bytes);
  const id = view.getUint16(0);
  const flags = view.getUint16(2);
  if ((flags & FLAG.response) !== 0) return undefined;
  if ((flags & OPCODE) !== 0) return { refusal: errorResponse(id, flags, RCODE.NOTIMP) };
  let query: Query;
  let version: number | undefined;
  try {
    const rawQuestion = bytes.subarray(HEADER_BYTES, questionEnd(bytes));
    const { questions = [], additionals = [] } = decode(Buffer.from(bytes));
    const options = additionals.filter(({ type }) => type === 'OPT');
    if (options.length > 1) return { refusal: errorResponse(id, flags, RCODE.FORMERR) };
    const option = options[0] as { udpPayloadSize: number; flags: number; ednsVersion: number } | undefined;
    version = option?.ednsVersion;
    const edns = option && {
      bytes: Math.min(Math.max(option.udpPayloadSize, PLAIN_UDP_BYTES), EDNS_BYTES),
      isDnssec: (option.flags & DNSSEC_OK) !== 0,
    };
    const { name, type } = questions[0]!;
    query = { id, flags, rawQuestion, question: { name: name === '.' ? '' : name, type }, edns };
  } catch {
    return { refusal: errorResponse(id, flags, RCODE.FORMERR) };
  }
  if (version) return { refusal: writeAnswer(query, { rcode: RCODE.BADVERS }, 'udp') };
  const { rawQuestion } = query;
  const isInternet = dataViewOf(rawQuestion).getUint16(rawQuestion.length - 2) === IN;
  return isInternet ? { query } : { refusal: writeAnswer(query, { rcode: RCODE.REFUSED }, 'udp') };
}

/** Encodes a locally produced answer within the client's size limit. `isOurs` marks an authoritative answer. */
export function writeAnswer(query: Query, answer: Answer, transport: DnsTransport): Uint8Array {
  const { answers = [], authorities = [], additionals = [] } = answer;
  const records = (list: typeof answers) => list.map((one) => ({ ...one, ttl: TTL_SECONDS }) as PacketRecord);
  const packet: Packet = {
    type: 'response',
    answers: records(answers),
    authorities: records(authorities),
    additionals: records(additionals),
  };
  const message = withQuestion(encode(packet), query.rawQuestion);
  const answerFlags = (answer.isOurs ? AUTHORITATIVE : 0) | (answer.needsTcp ? FLAG.truncated : 0);
  dataViewOf(message).setUint16(2, FLAG.response | answerFlags | (answer.rcode & 0xf));
  return finalizeResponse(query, message, transport, answer.rcode >> 4);
}

/** Returns a copy of a response with the query's ID, flags and EDNS record, truncated to the client's size limit. */
export function finalizeResponse(
  query: Query,
  message: Uint8Array,
  transport: DnsTransport,
  upperCode = 0,
): Uint8Array {
  const { id, flags, rawQuestion, edns } = query;
  const size = transport === 'tcp' ? MAX_TCP_BYTES : (edns?.bytes ?? PLAIN_UDP_BYTES);
  const body = truncateMessage(message, size - (edns ? OPT_BYTES : 0));
  const view = dataViewOf(body);
  view.setUint16(0, id);
  const echoedFlags = FLAG.desired | FLAG.checkingDisabled;
  view.setUint16(2, (view.getUint16(2) & ~echoedFlags) | (flags & echoedFlags) | FLAG.available);
  // Some clients randomize the case of the name and expect it back unchanged.
  body.set(rawQuestion, HEADER_BYTES);
  if (!edns) return body;
  view.setUint16(10, view.getUint16(10) + 1);
  const out = new Uint8Array(body.length + OPT_BYTES);
  out.set(body);
  writeOptRecord(out, body.length, edns.isDnssec, upperCode);
  return out;
}

/** Encodes the query for an upstream server, with a new ID. */
export function encodeUpstreamQuery(
  query: Pick<Query, 'rawQuestion' | 'flags' | 'edns'>,
  id: number,
  usesEdns: boolean,
): Uint8Array {
  const { rawQuestion, flags, edns } = query;
  const out = new Uint8Array(HEADER_BYTES + rawQuestion.length + (usesEdns ? OPT_BYTES : 0));
  const view = dataViewOf(out);
  view.setUint16(0, id);
  view.setUint16(2, FLAG.desired | (flags & FLAG.checkingDisabled));
  view.setUint16(4, 1);
  out.set(rawQuestion, HEADER_BYTES);
  if (!usesEdns) return out;
  view.setUint16(10, 1);
  writeOptRecord(out, HEADER_BYTES + rawQuestion.length, edns?.isDnssec === true, 0);
  return out;
}

/** Returns the same query for another name, such as a CNAME target. */
export function withQueryName(query: Query, name: string): Query {
  const { type } = query.question;
  const message = encode({ type: 'query', questions: [{ name, type: 'A' }] });
  const rawQuestion = message.subarray(HEADER_BYTES);
  rawQuestion.set(query.rawQuestion.subarray(-4), rawQuestion.length - 4);
  return { ...query, rawQuestion, question: { name, type } };
}

/** Extracts the records of an upstream response that can follow a CNAME. */
export function cnameTargetRecords(message: Uint8Array): DnsRecord[] {
  const { answers = [] } = decode(Buffer.from(message));
  return answers.flatMap((one) =>
    CNAME_TARGET_TYPES.has(one.type)
      ? [{ name: one.name, type: one.type, data: (one as DnsRecord).data } as DnsRecord]
      : [],
  );
}

function errorResponse(id: number, flags: number, rcode: number): Uint8Array {
  const out = new Uint8Array(HEADER_BYTES);
  const view = dataViewOf(out);
  view.setUint16(0, id);
  view.setUint16(2, FLAG.response | (flags & (OPCODE | FLAG.desired)) | rcode);
  return out;
}

function writeOptRecord(out: Uint8Array, at: number, isDnssec: boolean, upperCode: number): void {
  const view = dataViewOf(out);
  view.setUint16(at + 1, OPT);
  view.setUint16(at + 3, EDNS_BYTES);
  view.setUint8(at + 5, upperCode);
  view.setUint16(at + 7, isDnssec ? DNSSEC_OK : 0);
}
