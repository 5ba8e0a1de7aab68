// Answers a DNS query from the cluster zone in memory, or forwards it to the upstream servers. Takes and returns raw
// bytes, tolerates malformed input and uses no sockets.
import type { Trace } from '../../../../../messaging/ports.ts';
import { isTruncated } from '../../../drivers/dns/bytes.ts';
import {
  answersIn,
  finished,
  type Query,
  readQuery,
  redirected,
  writeAnswer,
} from '../../../drivers/dns/message.ts';
import { type Answer, RCODE } from '../../../drivers/dns/records.ts';
import type { Way } from '../../../ports/dns-sockets.ts';
import type { Forwarder } from './forward.ts';
import type { Zone } from './zone.ts';

/** Zone transfers, which a pod's resolver never needs. */
const REFUSED: ReadonlySet<string> = new Set(['AXFR', 'IXFR']);

export interface DeskOptions {
  readonly zone: Pick<Zone, 'answer'>;
  readonly forwarder: Pick<Forwarder, 'ask'>;
  readonly trace: Trace;
}

export class NameDesk {
  private readonly options: DeskOptions;

  constructor(options: DeskOptions) {
    this.options = options;
  }

  /** Returns the encoded response, or undefined if the message is to be dropped. */
  async answer(bytes: Uint8Array, way: Way): Promise<Uint8Array | undefined> {
    const read = readQuery(bytes);
    if (!read || 'refusal' in read) return read?.refusal;
    const { query } = read;
    try {
      return await this.answerTo(query, way);
    } catch (error) {
      this.options.trace.log('error', 'failed to answer a DNS query', { error: String(error) });
      return writeAnswer(query, { rcode: RCODE.SERVFAIL }, way);
    }
  }

  private async answerTo(query: Query, way: Way): Promise<Uint8Array> {
    const { zone } = this.options;
    const { question } = query;
    if (REFUSED.has(question.type)) return writeAnswer(query, { rcode: RCODE.REFUSED }, way);
    if (question.type === 'ANY') return writeAnswer(query, minimal(question.name), way);
    const known = zone.answer(question);
    if (!known) return this.passedOn(query, way);
    if (known.outside === undefined) return writeAnswer(query, known, way);
    return writeAnswer(query, await this.completed(query, known.outside, known, way), way);
  }

  private async passedOn(query: Query, way: Way): Promise<Uint8Array> {
    const message = await this.options.forwarder.ask(query, way);
    if (!message) return writeAnswer(query, { rcode: RCODE.SERVFAIL }, way);
    return finished(query, message, way);
  }

  /**
   * Appends the upstream records of an external CNAME target, because the stub resolvers in pods do not follow CNAMEs.
   */
  private async completed(query: Query, name: string, known: Answer, way: Way): Promise<Answer> {
    const message = await this.options.forwarder.ask(redirected(query, name), way);
    if (!message) return known;
    const answers = [...(known.answers ?? []), ...answersIn(message)];
    return { ...known, answers, isCut: isTruncated(message) };
  }
}

/** The minimal response to an ANY query (RFC 8482). */
function minimal(name: string): Answer {
  return { rcode: RCODE.NOERROR, answers: [{ name, type: 'HINFO', data: { cpu: 'RFC8482', os: '' } }] };
}
