// Distributes NetworkPolicies to nodes. Any host answers a node's request for its rules, and the host that owns a Node
// notifies it when they may have changed. Nodes also poll, so a lost notification only delays a change.
import { asTroupeError, encode, respondError } from '../../../messaging/envelope.ts';
import { fromToken } from '../../../messaging/identity.ts';
import type { Message, Timer } from '../../../messaging/ports.ts';
import type { SourceHost } from '../../resources/index.ts';
import { PolicyModel } from './model.ts';
import { encodePolicies, resolvePolicies } from './resolve.ts';

/** Changes within this time share one notification. It grows with the cluster, because every node may respond. */
const BATCH_MS = 20;
const BATCH_MS_PER_NODE = 5;

/** Returns a function that stops the distribution. */
export function distributePolicies(host: SourceHost): () => void {
  const { view, bucket, subjects } = host;
  const { bus, clock } = host.world;
  let timer: Timer | undefined;

  const answer = async (message: Message) => {
    await view.reach(await bucket.lastRevision());
    // NATS permissions let a node publish under its own name only.
    const node = fromToken(message.subject.split('.').at(-2)!);
    message.respond(encodePolicies(resolvePolicies(model, node)));
  };
  const notify = () => {
    timer = undefined;
    const nodes = model.takeChangedNodes();
    if (bus.status !== 'connected') return;
    for (const name of nodes) {
      if (host.hasLease({ plural: 'nodes', namespace: '', name }))
        bus.publish(subjects.policiesChanged(name), encode({}));
    }
  };
  const model = new PolicyModel(view, () => {
    timer ??= clock.after(BATCH_MS + BATCH_MS_PER_NODE * view.count('nodes'), notify);
  });

  const requests = bus.subscribe(
    subjects.fromNodes.policies,
    (message) => void answer(message).catch((error) => respondError(message, asTroupeError(error))),
    { queue: 'q' },
  );
  return () => {
    requests.unsubscribe();
    model.stop();
    timer?.cancel();
  };
}
