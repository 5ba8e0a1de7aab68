// An operator: a Database owns a StatefulSet and a headless Service, and reports whether its replicas are ready.
import * as t from 'io-ts';
import { defineKind, effect, machineTypes, type ObjectOf, type RelatedChanged } from 'troupe';
import { setup } from 'xstate';

const Spec = t.type({ image: t.string, replicas: t.number });
type Own = ObjectOf<typeof Spec>;

function childrenOf({ metadata: { name }, spec: { image, replicas } }: Own) {
  const labels = { 'example.dev/database': name };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'database', image }] } };
  const set = { serviceName: name, replicas, selector: { matchLabels: labels }, template };
  const service = { clusterIP: 'None', selector: labels, ports: [{ port: 6379 }] };
  return [
    { apiVersion: 'v1', kind: 'Service', metadata: { name }, spec: service },
    { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name }, spec: set },
  ];
}

interface Observed {
  readonly context: { readonly object: Own };
  readonly event: RelatedChanged;
}

const setIn = ({ event }: Observed) => event.children.find(({ kind }) => kind === 'StatefulSet');

function hasDrifted(observed: Observed): boolean {
  const { replicas } = observed.context.object.spec;
  return observed.event.children.length < 2 || setIn(observed)?.spec.replicas !== replicas;
}

function isReady(observed: Observed): boolean {
  return (setIn(observed)?.status?.readyReplicas ?? 0) === observed.context.object.spec.replicas;
}

const repair = { guard: hasDrifted, target: 'provisioning' };

const machine = setup({
  types: machineTypes<{ object: Own }, { type: 'applied' }>(),
  actions: { applyChildren: effect() },
}).createMachine({
  id: 'database',
  context: ({ input }) => ({ object: input.object }),
  initial: 'provisioning',
  on: { 'object.changed': '.provisioning' },
  states: {
    provisioning: {
      entry: 'applyChildren',
      after: { 5000: { target: 'provisioning', reenter: true } },
      on: { applied: 'starting' },
    },
    starting: { on: { 'related.changed': [repair, { guard: isReady, target: 'ready' }] } },
    ready: { on: { 'related.changed': [repair, { guard: isReady }, { target: 'degraded' }] } },
    degraded: { on: { 'related.changed': [repair, { guard: isReady, target: 'ready' }] } },
  },
});

export const Database = defineKind({
  group: 'example.dev',
  version: 'v1',
  kind: 'Database',
  shortNames: ['db'],
  spec: Spec,
  // Clients may send no events.
  events: t.null,
  machine,
  owns: ['StatefulSet', 'Service'],
  effects: {
    async applyChildren(_params, { apply, object }) {
      await apply(...childrenOf(object));
      return { type: 'applied' };
    },
  },
});
