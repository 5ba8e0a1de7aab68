// Runs a shell script in a pod on a real cluster and returns its output, for specs of a container's environment.
import type { Client } from '../../client/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { waitLimit } from './load.ts';

export interface ScriptPodOptions {
  readonly container?: object;
  readonly spec?: object;
  readonly metadata?: object;
}

/** A pod with one busybox container that runs the script. The last argument adds fields. */
export function scriptPod(
  name: string,
  script: string,
  { container, spec, metadata }: ScriptPodOptions = {},
): KubeObject {
  const main = {
    name: 'main',
    image: 'busybox',
    imagePullPolicy: 'IfNotPresent',
    command: ['sh', '-c', script],
    ...container,
  };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', ...metadata },
    spec: { restartPolicy: 'Never', terminationGracePeriodSeconds: 1, ...spec, containers: [main] },
  } as unknown as KubeObject;
}

/** Runs the script in a pod and returns the container's output after it exits. */
export async function runScriptPod(
  client: Client,
  name: string,
  script: string,
  more?: ScriptPodOptions,
): Promise<string> {
  await client.create(scriptPod(name, script, more));
  await client.pod(name).until(isPodFinished, waitLimit(40_000));
  return (await logOf(client, name)).trim();
}

export async function logOf(client: Client, name: string): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  for await (const bytes of client.logs(name)) text += decoder.decode(bytes, { stream: true });
  return text;
}

export function isPodFinished({ status }: Pod): boolean {
  return status?.phase === 'Succeeded' || status?.phase === 'Failed';
}

/** Returns the waiting state of the first container. */
export function waitingStateOf({ status }: Pod): { reason?: string; message?: string } | undefined {
  return status?.containerStatuses?.[0]?.state?.waiting;
}
