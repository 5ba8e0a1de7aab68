// What the agent needs from a node's DNS server. It listens on the first address of the node's pod CIDR, which only
// this node and its pods query. Pods get that address even while the server fails.
import { type NodeScope, nodeReference } from '../../scope.ts';

export type DnsScope = Pick<
  NodeScope,
  'node' | 'services' | 'resolver' | 'clock' | 'trace' | 'recordEvent' | 'signal'
> & {
  /** Called with each new reason why the server fails, and with undefined when it recovers. */
  readonly onFailure?: (reason: string | undefined) => void;
};

export interface ClusterDns {
  /** The nameservers for pods' resolv.conf. Empty until the node has a pod CIDR. */
  readonly servers: readonly string[];
  /** Moves the server to this address. Resolves when it listens or the first attempt has failed. */
  open(address: string): Promise<void>;
  stop(): Promise<void>;
}

/** Returns a function that records one Event for each new failure. Call it with undefined when the server works. */
export function failureReporter({
  node,
  recordEvent,
  trace,
  onFailure,
}: DnsScope): (reason: string | undefined) => void {
  let last: string | undefined;
  return (reason) => {
    if (reason === last) return;
    last = reason;
    onFailure?.(reason);
    if (reason === undefined) return;
    const message = `Cannot serve cluster DNS: ${reason}`;
    recordEvent(nodeReference(node), { type: 'Warning', reason: 'NameServerFailed', message });
    trace.log('warn', message, { node });
  };
}
