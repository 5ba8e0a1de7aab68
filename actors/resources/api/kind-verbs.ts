// The API verbs that only some kinds have: `scale`, and the subresources that are actions.
import { type ActorDefinition, type KindVerb, subresourcesOf } from '../definition/definition.ts';
import { scale } from './scale.ts';

export function verbsOf(definition: ActorDefinition): ReadonlyMap<string, KindVerb> {
  const verbs = new Map<string, KindVerb>(definition.kind.scale ? [['scale', scale]] : []);
  for (const [name, subresource] of subresourcesOf(definition))
    if ('perform' in subresource) verbs.set(name, subresource.perform);
  return verbs;
}
