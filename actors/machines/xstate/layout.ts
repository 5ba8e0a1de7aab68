// How a kind's machine sees its record. A kind's layout is chosen once, so no decision asks which one it has.

import { idOf } from '../../../schemas/custom/actor-name.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import { type State, stateOf } from '../record/stored-machine.ts';
import { readStored } from './json.ts';

export interface Layout {
  stateOf(record: ActorRecord): State;
  inputOf(object: KubeObject): unknown;
  /** Separates the object from the context to store. `written` is the object that the step started with. */
  split(state: State, written: KubeObject): { object: KubeObject; context: Record<string, unknown> };
  /** A stored context as the functions of a kind get it. */
  readContext(context: State['context']): State['context'];
}

/** The context includes the object. */
export const BUILT_IN_LAYOUT: Layout = {
  stateOf,
  inputOf: (object) => ({ object }),
  split: ({ context: { object, ...context } }) => ({ object, context }),
  readContext: ({ object, ...own }) => ({ ...readStored(own), object }),
};

/** The same with the actor's ID, for a user's kind that has a `spec`. */
export const SPEC_LAYOUT: Layout = {
  ...BUILT_IN_LAYOUT,
  stateOf: (record) => stateOf(record, idOf(record.object)),
};

/** An ordinary machine: the object's spec is its input, and the object is not in its context. */
export const PLAIN_LAYOUT: Layout = {
  stateOf: ({ object, actor: { value, context, machine } }) => ({
    id: idOf(object),
    value,
    context,
    machine,
  }),
  inputOf: (object) => object.spec ?? {},
  split: ({ context }, object) => ({ object, context }),
  readContext: readStored,
};
