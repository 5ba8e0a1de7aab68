// Answers a DNS query from the cluster zone in memory, or forwards it to the upstream servers. Takes and returns raw
// bytes, tolerates malformed input and uses no sockets.

import type { Trace } from '../../../../../messaging/ports.ts';
import type { DnsTransport } from '../../../ports/dns-sockets.ts';
import type { Forwarder } from './forwarder.ts';
import {
  cnameTargetRecords,
  finalizeResponse,
  type Query,
  readQuery,
  withQueryName,
  writeAnswer,
} from './message.ts';
import { type Answer, type DnsRecord, type Question, RCODE } from './records.ts';
import { isTruncated } from './wire-format.ts';
import type { Zone, ZoneAnswer } from './zone.ts';
import type { ZoneResponses } from './zone-responses.ts';

/** Zone transfers, which a pod's resolver never needs. */
const REFUSED_TYPES: ReadonlySet<string> = new Set(['AXFR', 'IXFR']);

export interface DnsQueryHandlerOptions {
  readonly zone: Pick<Zone, 'answer'>;
  /** Without it, each response is encoded again. */
  readonly responses?: ZoneResponses;
  readonly forwarder: Pick<Forwarder, 'forward'>;
  /** Returns the addresses of a name that only the computer's /etc/hosts knows. */
  readonly hostsAddresses?: (name: string) => readonly string[];
  readonly trace: Pick<Trace, 'log'>;
}

export class DnsQueryHandler {
  private readonly options: DnsQueryHandlerOptions;

  constructor(options: DnsQueryHandlerOptions) {
    this.options = options;
  }

  /** Returns the encoded response, or undefined if the message is to be dropped. */
  async answer(bytes: Uint8Array, transport: DnsTransport): Promise<Uint8Array | undefined> {
    const known = transport === 'udp' && this.options.responses?.get(bytes);
    if (known) return known;
    const read = readQuery(bytes);
    if (!read || 'refusal' in read) return read?.refusal;
    const { query } = read;
    try {
      return await this.resolveQuery(bytes, query, transport);
    } catch (error) {
      this.options.trace.log('error', 'failed to answer a DNS query', { error: String(error) });
      return writeAnswer(query, { rcode: RCODE.SERVFAIL }, transport);
    }
  }

  private async resolveQuery(bytes: Uint8Array, query: Query, transport: DnsTransport): Promise<Uint8Array> {
    const { zone } = this.options;
    const { question } = query;
    if (REFUSED_TYPES.has(question.type)) return writeAnswer(query, { rcode: RCODE.REFUSED }, transport);
    if (question.type === 'ANY') return writeAnswer(query, minimalAnyAnswer(question.name), transport);
    const zoneAnswer = zone.answer(question) ?? this.hostsAnswer(question);
    if (!zoneAnswer) return this.forwardUpstream(query, transport);
    if (zoneAnswer.outside === undefined) {
      const response = writeAnswer(query, zoneAnswer, transport);
      // Several records come in another order each time.
      const isConstant = zoneAnswer.isOurs && (zoneAnswer.answers?.length ?? 0) <= 1;
      if (isConstant && transport === 'udp') this.options.responses?.set(bytes, response);
      return response;
    }
    return writeAnswer(
      query,
      await this.resolveExternalCname(query, zoneAnswer.outside, zoneAnswer, transport),
      transport,
    );
  }

  private hostsAnswer({ name, type }: Question): ZoneAnswer | undefined {
    const addresses = this.options.hostsAddresses?.(name.toLowerCase()) ?? [];
    if (addresses.length === 0) return undefined;
    const records = addresses.map(
      (data): DnsRecord => ({ name, type: data.includes(':') ? 'AAAA' : 'A', data }),
    );
    return { rcode: RCODE.NOERROR, answers: records.filter((record) => record.type === type) };
  }

  private async forwardUpstream(query: Query, transport: DnsTransport): Promise<Uint8Array> {
    const message = await this.options.forwarder.forward(query, transport);
    if (!message) return writeAnswer(query, { rcode: RCODE.SERVFAIL }, transport);
    return finalizeResponse(query, message, transport);
  }

  /**
   * Appends the upstream records of an external CNAME target, because the stub resolvers in pods do not follow CNAMEs.
   */
  private async resolveExternalCname(
    query: Query,
    name: string,
    zoneAnswer: Answer,
    transport: DnsTransport,
  ): Promise<Answer> {
    const local = this.hostsAnswer({ name, type: query.question.type })?.answers;
    if (local) return { ...zoneAnswer, answers: [...(zoneAnswer.answers ?? []), ...local] };
    const message = await this.options.forwarder.forward(withQueryName(query, name), transport);
    if (!message) return zoneAnswer;
    const answers = [...(zoneAnswer.answers ?? []), ...cnameTargetRecords(message)];
    return { ...zoneAnswer, answers, needsTcp: isTruncated(message) };
  }
}

/** The minimal response to an ANY query (RFC 8482). */
function minimalAnyAnswer(name: string): Answer {
  return { rcode: RCODE.NOERROR, answers: [{ name, type: 'HINFO', data: { cpu: 'RFC8482', os: '' } }] };
}
