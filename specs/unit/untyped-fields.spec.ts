// Public types that stay untyped, because programs read their fields without a cast. tsc checks the reads.
import {
  type ActorDefinition,
  type Admission,
  type AdmissionRequest,
  type Client,
  defineActor,
  defineKind,
  type PerformEffect,
  type RelatedChanged,
  toolkit,
} from 'troupe';
import type { ClusterState } from 'troupe/lab';
import { createMachine } from 'xstate';

/** Never called. */
async function readsFields(client: Client, state: ClusterState, base: ActorDefinition): Promise<void> {
  state.list('Pod')[0]!.status.phase satisfies string;
  state.get('Pod', 'web')!.status.phase satisfies string;
  (await client.resource(base).get('a')).status.phase satisfies string;
  (await client.actor(base, 'a').get()).status.phase satisfies string;
  (({ children, watched }) => children[0]!.status.phase + watched[0]!.spec.size) satisfies (
    event: RelatedChanged,
  ) => string;
  (({ object }) => object.spec.size) satisfies (request: AdmissionRequest) => number;
  (({ context }) => context.size) satisfies (scope: toolkit.ObserveScope) => number;
  ({ validate: ({ object }) => void object.data.size }) satisfies Admission;
  (async (params) => ({ type: params.next })) satisfies PerformEffect;
  ({ size: ({ context }) => context.size }) satisfies Extract<
    ActorDefinition,
    { stepper: object }
  >['replies'];
  defineActor({
    ...base,
    kind: {
      ...toolkit.builtInKind('configmaps'),
      columns: [{ header: 'Size', cell: (object) => object.data.size }],
      defaults: (object) => ({ ...object, size: object.data.size }),
      updateRules: (before, after) => void (before.data.size === after.data.size),
    },
    status: ({ context }) => ({ size: context.size }),
    observe: ({ context }) => ({ type: context.next }),
    watches: [
      { kind: base, references: (object) => [object.spec.name] },
      { kind: base, actors: (object) => [object.spec.name] },
    ],
    subresources: { resize: { update: (before, body) => ({ ...before, spec: body.spec }) } },
  });
}

void readsFields;

test("a program reads the fields of its kind's CustomResourceDefinition without a cast", () => {
  const Lamp = defineKind({ kind: 'Lamp', machine: createMachine({}) });
  expect(Lamp.crd!.spec.names.plural).toBe('lamps');
});
