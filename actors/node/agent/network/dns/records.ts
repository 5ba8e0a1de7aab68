// The decoded DNS types that the parts of the server share: questions, records and answers.

/** The TTL of positive and negative answers for cluster names, the same as in CoreDNS. */
export const TTL_SECONDS = 5;

export interface Question {
  /** The name in its original case, without the trailing dot. */
  readonly name: string;
  /** The record type as dns-packet names it, such as `A` or `SRV`. */
  readonly type: string;
}

export type DnsRecord =
  | { readonly name: string; readonly type: 'A' | 'AAAA' | 'CNAME' | 'NS' | 'PTR'; readonly data: string }
  | { readonly name: string; readonly type: 'TXT'; readonly data: readonly string[] }
  | {
      readonly name: string;
      readonly type: 'HINFO';
      readonly data: { readonly cpu: string; readonly os: string };
    }
  | { readonly name: string; readonly type: 'SRV'; readonly data: SrvData }
  | { readonly name: string; readonly type: 'SOA'; readonly data: SoaData };

export interface SrvData {
  readonly priority: number;
  readonly weight: number;
  readonly port: number;
  readonly target: string;
}

export interface SoaData {
  readonly mname: string;
  readonly rname: string;
  readonly serial: number;
  readonly refresh: number;
  readonly retry: number;
  readonly expire: number;
  readonly minimum: number;
}

/** DNS response codes. */
export const RCODE = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
  BADVERS: 16,
} as const;

export interface Answer {
  readonly rcode: number;
  /** The answer comes from the cluster zone and not from upstream. Sets the AA flag. */
  readonly isOurs?: boolean;
  /** The full answer needs TCP. Sets the TC flag. */
  readonly needsTcp?: boolean;
  readonly answers?: readonly DnsRecord[];
  readonly authorities?: readonly DnsRecord[];
  /** Optional records, which are dropped first when the response is too large. */
  readonly additionals?: readonly DnsRecord[];
}
