// What must hold for other pods during a fault: a bystander serves, resolves and passes its probes, and new pods start.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { KubeObject } from '../../../schemas/object.ts';
import { waitLimit } from '../load.ts';
import { until } from '../real-cluster.ts';
import { type BadDayNode, isReady, shellPod, WITHIN } from './node.ts';

const NAME = 'bystander';
/** For each request, the server looks up its own Service and fetches a page from it. */
const SERVER = `busybox mkdir -p /www/cgi-bin; cd /www; echo well > index.html
busybox cat > cgi-bin/relay <<'END'
#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
busybox wget -qO- http://${NAME}.default.svc.cluster.local./ 2>&1
END
busybox chmod +x cgi-bin/relay; exec busybox httpd -f`;

export async function startBystander(node: BadDayNode): Promise<void> {
  const timing = { periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 1 };
  await node.cluster.client.create({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: NAME, namespace: 'default' },
    spec: { selector: { app: NAME }, ports: [{ port: 80 }] },
  } as KubeObject);
  const { status } = await node.startPod(
    shellPod(NAME, SERVER, {
      livenessProbe: { ...timing, exec: { command: ['true'] } },
      readinessProbe: { ...timing, httpGet: { port: 80 } },
    }),
  );
  await until('the bystander serves', async () => (await ask(status!.podIP!)) === 'well' || undefined);
}

function ask(address: string): Promise<string> {
  return fetch(`http://${address}/cgi-bin/relay`, { signal: AbortSignal.timeout(waitLimit(3_000).withinMs) })
    .then(async (response) => (await response.text()).trim())
    .catch(String);
}

/** Sends requests to the bystander until the returned function is called, which checks that it was undisturbed. */
export async function watchBystander(node: BadDayNode): Promise<() => Promise<void>> {
  const pod = node.cluster.client.pod(NAME);
  const before = (await pod.get()).status!;
  const answers = new Set<string>();
  let isWatching = true;
  const asking = (async () => {
    while (isWatching) {
      answers.add(await ask(before.podIP!));
      await sleep(250);
    }
  })();
  return async () => {
    isWatching = false;
    await asking;
    expect([...answers]).toEqual(['well']);
    // As in Kubernetes, a pod is not Ready while its node is not.
    const after = await pod.until(isReady, WITHIN);
    // One failed probe would have restarted the container, or changed the time of this condition.
    expect(after.status!.containerStatuses).toEqual(before.containerStatuses);
    expect(after.status!.conditions).toContainEqual(
      before.conditions!.find(({ type }) => type === 'ContainersReady'),
    );
  };
}

/** Starts a new pod, reads its log and deletes it. A test calls it while its fault lasts. */
export async function expectNewPodRuns(node: BadDayNode): Promise<void> {
  const name = `new-${randomUUID().slice(0, 8)}`;
  await node.startPod(shellPod(name, 'echo hello; exec sleep 600'));
  const hasLogged = async () => (await node.cluster.troupe('logs', name)).stdout === 'hello\n' || undefined;
  await until(`${name} has a log`, hasLogged);
  await node.deletePods(name);
}
