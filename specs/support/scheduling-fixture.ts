// A fixture for scheduling specs. Nodes and pods are API objects in a fake view, which the real scheduler code reads.

import { type NodeTable, nodeTableOf } from '../../actors/pod/node-table.ts';
import { podInfoOf } from '../../actors/pod/scheduling/parse-pod.ts';
import { type NodeRanking, rankNodes } from '../../actors/pod/scheduling/ranking.ts';
import type { ActorRecord, Change, View } from '../../actors/runtime/index.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';

export interface NodeParts {
  readonly labels?: Record<string, string>;
  readonly spec?: object;
  readonly status?: object;
  readonly allocatable?: Record<string, string>;
}

export function nodeObject(name: string, parts: NodeParts = {}): KubeObject {
  const { labels = {}, spec = {}, status = {}, allocatable = {} } = parts;
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, uid: name, labels: { 'kubernetes.io/hostname': name, ...labels } },
    spec,
    status: {
      allocatable: { cpu: '4', memory: '8Gi', pods: '110', ...allocatable },
      conditions: [{ type: 'Ready', status: 'True' }],
      ...status,
    },
  } as KubeObject;
}

export interface PodParts {
  readonly labels?: Record<string, string>;
  readonly namespace?: string;
  readonly requests?: Record<string, string>;
  readonly ports?: readonly object[];
  readonly spec?: object;
  readonly status?: object;
  readonly metadata?: object;
}

export function podObject(name: string, parts: PodParts = {}): Pod {
  const { labels = {}, namespace = 'default', requests, ports, spec = {}, status, metadata = {} } = parts;
  const container = { name: 'main', image: 'nginx', ...(requests && { resources: { requests } }), ports };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace, uid: `uid-${name}`, labels, ...metadata },
    spec: { containers: [container], ...spec },
    ...(status && { status }),
  } as Pod;
}

/** A view that contains only the objects that the spec adds, with the node table built from it. */
export class SchedulingFixture {
  readonly table: NodeTable;
  readonly view: View;
  revision = 0;
  private readonly records = new Map<string, { key: string; revision: number; record: ActorRecord }>();
  private readonly listeners = new Set<(change: Change) => void>();

  constructor(...objects: readonly KubeObject[]) {
    const all = (plural: string) =>
      [...this.records.values()].filter(({ key }) => key.startsWith(`${plural}.`));
    const revision = () => this.revision;
    this.view = {
      all,
      get revision() {
        return revision();
      },
      get: (key: string) => this.records.get(key),
      reach: async () => {},
      onEach: (_plurals: readonly string[], listener: (change: Change) => void) => {
        this.listeners.add(listener);
        return () => this.listeners.delete(listener);
      },
    } as unknown as View;
    this.table = nodeTableOf(this.view);
    this.add(...objects);
  }

  add(...objects: readonly KubeObject[]): void {
    for (const object of objects) this.change(keyOfObject(object), object);
  }

  remove(object: KubeObject): void {
    this.change(keyOfObject(object), undefined);
  }

  /** Adds the pod as bound to the node. */
  bind(pod: KubeObject, nodeName: string): void {
    this.add({ ...pod, spec: { ...pod.spec, nodeName } });
  }

  choose(pod: Pod): NodeRanking {
    return rankNodes(podInfoOf(pod), this.table);
  }

  /** Returns the names of the feasible nodes for the pod, best first. */
  ranked(pod: Pod): string[] {
    return this.choose(pod).ranked.map(({ node }) => node.name);
  }

  /** Returns the reasons of each node that rejects the pod. */
  refused(pod: Pod): Record<string, readonly string[]> {
    return Object.fromEntries([...this.choose(pod).refused].map(([name, { reasons }]) => [name, reasons]));
  }

  /** Adds a record as it was stored at a revision, with its actor in the state `value`. */
  deliver(key: string, object: KubeObject, value: string, revision: number, context: object = {}): void {
    this.revision = revision;
    this.emit(key, { object, actor: { value, context } } as unknown as ActorRecord);
  }

  private change(key: string, object: KubeObject | undefined): void {
    this.revision += 1;
    this.emit(key, object && ({ object, actor: { context: {} } } as unknown as ActorRecord));
  }

  private emit(key: string, record: ActorRecord | undefined): void {
    const { revision } = this;
    const now = record && { key, revision, record };
    if (now) this.records.set(key, now);
    else this.records.delete(key);
    for (const listener of this.listeners) {
      listener({ key, revision, now, before: undefined } as unknown as Change);
    }
  }
}

function keyOfObject({ kind, metadata }: KubeObject): string {
  const plural =
    { Pod: 'pods', Node: 'nodes', Namespace: 'namespaces', PodDisruptionBudget: 'poddisruptionbudgets' }[
      kind
    ] ?? `${kind.toLowerCase()}s`;
  return keyOf({ plural, namespace: metadata.namespace ?? '', name: metadata.name });
}
