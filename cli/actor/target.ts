// Resolves the arguments that name one actor of a user's kind.
import { ActorRef } from '../../client/handle.ts';
import { parseObjectId } from '../../client/target.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { escapeId } from '../../schemas/custom/actor-name.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { checkExactNumbers } from '../../schemas/numbers.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { UsageError } from '../errors.ts';
import { typeName } from '../print/output.ts';
import { clientPath, discoverSelections } from '../resources.ts';
import type { Session } from '../session.ts';

export interface ActorTarget {
  readonly kind: Kind;
  readonly id: ActorId;
  readonly actor: ActorRef<KubeObject, { readonly type: string }>;
  /** Such as `cart.actors.troupe.dev/ada`. */
  readonly label: string;
  /** The arguments after the actor. */
  readonly rest: readonly string[];
}

/** `args` start with `KIND NAME` or `KIND/NAME`, and have `count` further arguments. */
export async function actorTarget(
  session: Session,
  verb: string,
  args: readonly string[],
  count = 0,
): Promise<ActorTarget> {
  const length = args[0]?.includes('/') ? 1 : 2;
  const command = `actor ${verb}`;
  if (args.length !== length + count) {
    const more = count > 0 ? `, and ${count} more argument` : '';
    const many = 'for many, give KIND with --selector, --field-selector, --cause or --all';
    throw new UsageError(`expected one actor, as KIND NAME or KIND/NAME${more}; ${many}`, command);
  }
  const name = length === 1 ? args[0]!.slice(args[0]!.indexOf('/') + 1) : args[1]!;
  if (name.includes('/'))
    throw new UsageError(`a name has no "/"; the actor with that ID has the name ${escapeId(name)}`, command);
  const [selection, ...others] = await discoverSelections(session, args.slice(0, length), command);
  if (!selection || others.length > 0) throw new UsageError('expected one kind', command);
  const { kind, names } = selection;
  if (!kind.isSelectableByState)
    throw new UsageError(`${kind.singular} is not a kind from defineKind`, command);
  const id = parseObjectId(kind, clientPath(kind, session.namespace, names[0]!));
  const actor: ActorTarget['actor'] = new ActorRef(await session.client(), kind, id);
  return { kind, id, actor, label: `${typeName(kind)}/${id.name}`, rest: args.slice(length) };
}

export function parseJsonArgument(what: string, text: string): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new UsageError(`${what} is not JSON: ${(error as Error).message}`);
  }
  checkExactNumbers(value, text);
  return value;
}
