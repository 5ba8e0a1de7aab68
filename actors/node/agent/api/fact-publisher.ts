// Publishes pod facts that only the node knows, in the same format as actors' facts. Best effort: facts are not
// buffered while the cluster is unreachable.
import { keyOf } from '../../../../messaging/identity.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { cloudEvent } from '../../../runtime/index.ts';
import type { AgentClient } from './agent-client.ts';

interface FactData {
  readonly state: string;
  readonly [more: string]: unknown;
}

/** `data` holds the `state` and any other fields of the fact. */
export type Announce = (pod: Pod, fact: string, data: FactData) => void;

export interface FactPublisherOptions {
  readonly client: AgentClient;
  readonly clock: Clock;
  readonly cluster: string;
  readonly node: string;
  /** Identifies this run of the agent, which keeps fact IDs unique across restarts. */
  readonly incarnation: string;
}

export function createFactPublisher({
  client,
  clock,
  cluster,
  node,
  incarnation,
}: FactPublisherOptions): Announce {
  const source = `troupe/${cluster}/${node}`;
  let count = 0;
  return (pod, fact, data) => {
    const { name, namespace = 'default', uid = '' } = pod.metadata;
    const id = { plural: 'pods', namespace, name };
    count += 1;
    const event = cloudEvent({
      id: `${keyOf(id)}/${incarnation}-${count}/${fact}`,
      source,
      kind: 'pod',
      fact,
      subject: keyOf(id),
      at: clock.now(),
      data: { uid, revision: 0, ...data },
    });
    client.announce(id, fact, event);
  };
}
