// Keeps encoded responses from the cluster zone until the zone changes, because decoding and encoding take most of the
// time of a query. Two UDP queries that differ only in their ID get the same response, apart from that ID.
import { DNS_LIMITS } from '../../../ports/dns-limits.ts';
import { PLAIN_UDP_BYTES } from './message.ts';
import { latin1Of } from './wire-format.ts';
import type { Zone } from './zone.ts';

const ID_BYTES = 2;

export class ZoneResponses {
  private readonly zone: Pick<Zone, 'serial'>;
  /** Both sides are strings of bytes, which take less memory than arrays. */
  private readonly responses = new Map<string, string>();
  private serial = 0;

  constructor(zone: Pick<Zone, 'serial'>) {
    this.zone = zone;
  }

  get(query: Uint8Array): Uint8Array | undefined {
    const known = this.serial === this.zone.serial && this.responses.get(latin1Of(query, ID_BYTES));
    if (!known) return undefined;
    const response = Buffer.from(known, 'latin1');
    response[0] = query[0]!;
    response[1] = query[1]!;
    return response;
  }

  set(query: Uint8Array, response: Uint8Array): void {
    if (query.length + response.length > PLAIN_UDP_BYTES) return;
    if (this.serial !== this.zone.serial || this.responses.size >= DNS_LIMITS.zoneResponses)
      this.responses.clear();
    this.serial = this.zone.serial;
    this.responses.set(latin1Of(query, ID_BYTES), latin1Of(response));
  }
}
