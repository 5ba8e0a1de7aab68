// The hook through which the audit log sees the requests and responses of the NATS API.
import type { Message, World } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import type { View } from '../../runtime/index.ts';
import type { Registry } from '../registry/registry.ts';

export interface RequestObserverHost {
  readonly world: World;
  readonly subjects: Subjects;
  readonly registry: Registry;
  readonly view: View;
}

export interface ObservedRequest {
  /** Served in place of the original message. */
  readonly message: Message;
  /** Must be called when the host has finished with the request, also if it refused it. */
  end(): void;
}

/** Never throws. Returns undefined for a request that it does not observe. */
export type RequestObserver = (host: RequestObserverHost, message: Message) => ObservedRequest | undefined;
