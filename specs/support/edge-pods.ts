// The workloads of the specs of an edge node that is cut off, derived from the Deployment in the guide.
import { readFileSync } from 'node:fs';
import { parse } from 'yaml';
import type { Client } from '../../client/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';

/** The guide's Deployment under another name, with these fields of its pod and container replaced. */
export function edgeDeployment(name: string, container: object = {}, pod: object = {}): KubeObject {
  const [, text] = /```yaml\n(.*?)```/s.exec(readFileSync('docs/guides/edge-nodes.md', 'utf8'))!;
  const deployment = parse(text!.replaceAll(/till(?!:v1)/g, name));
  const { spec } = deployment.spec.template;
  Object.assign(spec.containers[0], container);
  Object.assign(spec, pod);
  return deployment;
}

export const SETTINGS = {
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name: 'settings' },
  data: { a: 'b' },
};
export const FROM_SETTINGS = { envFrom: [{ configMapRef: { name: 'settings' } }] };

export async function podsOf(client: Client, app: string): Promise<Pod[]> {
  return (await client.list('pods', { labelSelector: `app=${app}` })).items as Pod[];
}

export const isReady = ({ status }: Pod): boolean =>
  status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') ?? false;
