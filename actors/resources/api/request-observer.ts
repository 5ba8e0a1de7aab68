// The hook through which the audit log sees the requests and responses of the NATS API.
import type { Message } from '../../../messaging/ports.ts';
import type { ResourceHost } from '../registry/registry.ts';

export type RequestObserverHost = Pick<ResourceHost, 'world' | 'subjects' | 'registry' | 'view'>;

export interface ObservedRequest {
  /** Served in place of the original message. */
  readonly message: Message;
  /** Must be called when the host has finished with the request, also if it refused it. */
  end(): void;
}

/** Never throws. Returns undefined for a request that it does not observe. */
export type RequestObserver = (host: RequestObserverHost, message: Message) => ObservedRequest | undefined;
