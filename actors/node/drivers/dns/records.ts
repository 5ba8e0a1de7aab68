// What the parts of the name server say to each other: questions, records, answers. No bytes.

/** How long a name of the cluster may be remembered, and that there is none: as CoreDNS has it. */
export const TTL_SECONDS = 5;

export interface Question {
  /** As it was asked, without the last dot. */
  readonly name: string;
  /** `A`, `SRV`… as dns-packet calls them. */
  readonly type: string;
}

export type Record =
  | { readonly name: string; readonly type: 'A' | 'AAAA' | 'CNAME' | 'NS' | 'PTR'; readonly data: string }
  | { readonly name: string; readonly type: 'TXT'; readonly data: readonly string[] }
  | {
      readonly name: string;
      readonly type: 'HINFO';
      readonly data: { readonly cpu: string; readonly os: string };
    }
  | { readonly name: string; readonly type: 'SRV'; readonly data: Target }
  | { readonly name: string; readonly type: 'SOA'; readonly data: Authority };

export interface Target {
  readonly priority: number;
  readonly weight: number;
  readonly port: number;
  readonly target: string;
}

export interface Authority {
  readonly mname: string;
  readonly rname: string;
  readonly serial: number;
  readonly refresh: number;
  readonly retry: number;
  readonly expire: number;
  readonly minimum: number;
}

/** Response codes by their numbers. */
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
  /** Said by who knows it, not passed on. */
  readonly isOurs?: boolean;
  /** There is more, for who asks by TCP. */
  readonly isCut?: boolean;
  readonly answers?: readonly Record[];
  readonly authorities?: readonly Record[];
  /** Of use to who asked; the first to be left out when there is no room. */
  readonly additionals?: readonly Record[];
}
