// Keeps a host's registry in sync with the stored CustomResourceDefinitions.
import { idOfKey } from '../../../messaging/identity.ts';
import { customKind, storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { type CustomResourceDefinition, definitionKind, HOSTED } from '../../../schemas/custom/definition.ts';
import type { Kind, KubeObject } from '../../../schemas/kind.ts';
import type { ExtensionCaller } from '../../admission/webhooks/call.ts';
import { type ActorDefinition, type Host, passiveActor, summarize } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { withConversion } from './conversion.ts';

/** Computed once for all hosts that share a view. */
const summaryOf = summarize(({ record: { object } }: ViewEntry<CustomResourceDefinition>) => ({
  own: customKind(object),
  webhook: object.spec!.conversion?.webhook,
  isHosted: Boolean(object.metadata.annotations?.[HOSTED]),
  isTerminating: object.metadata.deletionTimestamp !== undefined,
}));

export function registerCustomKinds(host: ExtensionCaller & Pick<Host, 'registry' | 'hostedKind'>): void {
  const { view, registry, hostedKind } = host;
  view.onEach([definitionKind.plural], ({ key, now }) => {
    const plural = storagePlural(idOfKey(key).name);
    // The host of a user's kind has already registered the full definition, including its machine.
    if (plural === hostedKind) return;
    if (now) registry.set(definitionFor(now, host));
    else registry.delete(plural);
  });
}

function definitionFor(
  entry: ViewEntry<CustomResourceDefinition>,
  caller: ExtensionCaller & Pick<Host, 'registry'>,
): ActorDefinition {
  const { revision } = entry;
  const { own, webhook, isHosted, isTerminating } = summaryOf(entry);
  const convertible = (kind: Kind) => withConversion(kind, webhook, caller);
  // The objects of a user's kind are its machine's, so they are served as they are stored.
  const stored = { ...convertible(own), ...(isHosted && { onRead: undefined }) };
  const versions = own.versions!.map((kind) => {
    const served: Kind = { ...convertible(kind), revision, onRead: readByLatest(kind, caller.registry) };
    return isHosted ? { ...served, onRead: undefined } : served;
  });
  return { ...passiveActor({ ...stored, versions }), isHosted, isTerminating };
}

/** A watch outlives changes of the definition, and must not prune the fields that a newer schema has added. */
function readByLatest(kind: Kind, registry: Host['registry']): Kind['onRead'] {
  const read = (object: KubeObject): KubeObject => {
    const versions = registry.get(kind.plural)?.kind.versions;
    const latest = versions?.find(({ apiVersion }) => apiVersion === kind.apiVersion)?.onRead;
    return latest === read ? kind.onRead!(object) : (latest?.(object) ?? object);
  };
  return read;
}
