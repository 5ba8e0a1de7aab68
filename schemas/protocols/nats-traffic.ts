// What a node's proxy has counted of one pod's NATS traffic. Times are epoch milliseconds. No payload is kept.

/** The upper bounds of the buckets of a reply's time. One more bucket has the slower replies. */
export const LATENCY_BOUNDS_MS: readonly number[] = [
  1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 10_000,
];
/** `recent` covers about this long. */
export const RECENT_MS = 60_000;
/** A request that has no reply after this long is unanswered, unless its subscription has replied later before. */
export const UNANSWERED_MS = 30_000;

/** The requests that a pod has received. Those on `$SRV` count for their subscription, but not for the pod. */
export interface RequestCounts {
  /** All messages, with or without a reply subject, except JetStream's deliveries. */
  readonly messages: number;
  readonly requests: number;
  /** First replies, including errors, and requests that the pod has passed on with their reply subject. */
  readonly replies: number;
  /** Replies with the header `Nats-Service-Error` or `Nats-Service-Error-Code`. */
  readonly errors: number;
  /** The errors with a code from 400 to 499. */
  readonly callerErrors: number;
  readonly unanswered: number;
  /** From a request to its first reply. `buckets` are not cumulative: see {@link LATENCY_BOUNDS_MS}. */
  readonly latency: { readonly sumMs: number; readonly buckets: readonly number[] };
}

/** The messages that JetStream has delivered to a pod, and the pod's acknowledgements. */
export interface DeliveryCounts {
  /** Including redeliveries. */
  readonly deliveries: number;
  readonly redeliveries: number;
  readonly acks: number;
  readonly naks: number;
  readonly terms: number;
}

export type WorkCounts = RequestCounts & DeliveryCounts;

/** Counts that only rise, and their part of the last {@link RECENT_MS}. */
export type Counted<Counts> = Counts & {
  readonly recent: Counts;
  /** The last ack or report of progress, or the last reply without an error or with a code from 400 to 499. */
  readonly succeededAt?: number;
  /** The last other error reply, unanswered request, redelivery, nak or term. */
  readonly failedAt?: number;
};

export type SubscriptionTraffic = Counted<RequestCounts> & {
  readonly subject: string;
  readonly queue?: string;
  /** The requests that have become unanswered since the last reply. */
  readonly unansweredInRow: number;
  /** False after the pod has unsubscribed or disconnected, and if the server has refused the subscription. */
  readonly isOpen: boolean;
};

/** A consumer without acknowledgements, such as a bucket's watcher, has deliveries but no acks or redeliveries. */
export type ConsumerTraffic = Counted<DeliveryCounts> & {
  readonly stream: string;
  readonly consumer: string;
  /** Whether a connection that is still open has pulled from the consumer, or has had a delivery from it. */
  readonly isOpen: boolean;
  /** The usual time from a delivery to its ack, nak or term, from a sample of the recent ones. */
  readonly ackMs?: number;
};

/** How the proxy lets a pod finish its requests. */
export interface PodDrain {
  readonly withinMs: number;
  /** If true, the pod keeps getting requests, and only those that it has already are awaited. */
  readonly keepsQueues?: boolean;
}

export interface TrafficRefusal {
  /** `reply` and `deliver` are subjects that a message names. */
  readonly operation: 'publish' | 'subscribe' | 'reply' | 'deliver' | 'header';
  /** For `header`, the header's name. */
  readonly subject: string;
  readonly count: number;
  /** The last time. */
  readonly at: number;
  /**
   * Whether it still holds: the connection that was refused is open, or the pod has not connected since. A changed
   * grant and a restarted program both make a new connection.
   */
  readonly isCurrent: boolean;
}

/** The pod's own counts include the subscriptions and consumers that its bounded lists have no room for. */
export type PodTraffic = Counted<WorkCounts> & {
  /** When the counts were zero. */
  readonly since: number;
  readonly connections: number;
  /** Set while a pod that had a connection, or was refused one, has none. */
  readonly lost?: { readonly at: number; readonly by: 'pod' | 'server' | 'node'; readonly reason: string };
  /** One for each subject and queue, outside the pod's inbox. */
  readonly subscriptions: readonly SubscriptionTraffic[];
  /** One for each JetStream consumer that the pod has pulled from, or that has delivered to it. */
  readonly consumers: readonly ConsumerTraffic[];
  /** The latest is last. */
  readonly refusals: readonly TrafficRefusal[];
};
