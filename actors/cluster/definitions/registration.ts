// Keeps a host's registry in sync with the stored CustomResourceDefinitions.
import { idOfKey } from '../../../messaging/identity.ts';
import { customKind, storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { type CustomResourceDefinition, definitionKind, HOSTED } from '../../../schemas/custom/definition.ts';
import type { Kind, KubeObject } from '../../../schemas/kind.ts';
import type { ExtensionCaller } from '../../admission/webhooks/call.ts';
import { type ActorDefinition, type Host, passiveActor } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { withConversion } from './conversion.ts';

/** The hosts of one view share the definitions of users' kinds, which do not depend on a host's registry. */
const hosted = new WeakMap<ViewEntry, ActorDefinition>();

export function registerCustomKinds(host: ExtensionCaller & Pick<Host, 'registry' | 'hostedKind'>): void {
  const { view, registry, hostedKind } = host;
  view.onEach([definitionKind.plural], ({ key, now }) => {
    const plural = storagePlural(idOfKey(key).name);
    // The host of a user's kind has already registered the full definition, including its machine.
    if (plural === hostedKind) return;
    if (!now) return registry.delete(plural);
    const definition = hosted.get(now) ?? definitionFor(now.record.object, now.revision, host);
    if (definition.isHosted) hosted.set(now, definition);
    registry.set(definition);
  });
}

function definitionFor(
  definition: CustomResourceDefinition,
  revision: number,
  caller: ExtensionCaller & Pick<Host, 'registry'>,
): ActorDefinition {
  const convertible = (kind: Kind) => withConversion(kind, definition.spec!.conversion?.webhook, caller);
  const isHosted = Boolean(definition.metadata.annotations?.[HOSTED]);
  const own = customKind(definition);
  // The objects of a user's kind are its machine's, so they are served as they are stored.
  const stored = { ...convertible(own), ...(isHosted && { onRead: undefined }) };
  const versions = own.versions!.map((kind) => {
    const served: Kind = { ...convertible(kind), revision, onRead: readByLatest(kind, caller.registry) };
    return isHosted ? { ...served, onRead: undefined } : served;
  });
  return {
    ...passiveActor({ ...stored, versions }),
    isHosted,
    isTerminating: definition.metadata.deletionTimestamp !== undefined,
  };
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
