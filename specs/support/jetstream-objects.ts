// Manifests of the JetStream kinds.
export const natsObject = (kind: string, name: string, spec: object, namespace = 'default') => ({
  apiVersion: 'jetstream.troupe.dev/v1',
  kind: `Nats${kind}`,
  metadata: { name, namespace },
  spec,
});

/** The reason of the condition Ready, once it describes the current spec. */
export function stateOf({ metadata, status }: any): string | undefined {
  return status?.observedGeneration === metadata.generation ? status.conditions[0].reason : undefined;
}
