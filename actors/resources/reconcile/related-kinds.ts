// The kinds that definitions own or watch.
import type { Kind } from '../../../schemas/kinds.ts';
import type { ActorDefinition } from '../definition/definition.ts';
import { schemaOf } from '../definition/watch.ts';

export function ownedKinds(definitions: readonly ActorDefinition[]): Kind[] {
  return definitions
    .flatMap((one) => one.owns ?? [])
    .map((owned) => schemaOf('plural' in owned ? owned : owned.kind));
}

export function watchedKinds(definitions: readonly ActorDefinition[]): Kind[] {
  return definitions
    .flatMap((one) => one.watches ?? [])
    .flatMap((watch) => ('kind' in watch ? [schemaOf(watch.kind)] : []));
}

/** The plurals of which a view needs every object, to reconcile the actors of these definitions. */
export function reconciledKinds(definitions: readonly ActorDefinition[]): string[] {
  const observing = definitions.filter(({ observe }) => observe).map(({ kind }) => kind);
  return [...observing, ...ownedKinds(definitions), ...watchedKinds(definitions)].map(({ plural }) => plural);
}
