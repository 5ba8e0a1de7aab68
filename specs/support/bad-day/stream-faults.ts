// A node's logs under two collectors, and a server that is late for its first probe.
import { type RequestOptions, request } from 'node:https';
import { runProgram } from '../../../messaging/system/programs.ts';
import { kubectl } from '../kubectl.ts';
import { until } from '../real-cluster.ts';
import { expectNewPodRuns } from './bystander.ts';
import { type BadDayNode, shellPod, WITHIN } from './node.ts';

/** Like a real collector, it tries again if an overloaded gateway drops its handshake or replies with 429. */
function follow(url: string, options: RequestOptions) {
  const stopped = new AbortController();
  const follower = { bytes: 0, isOpen: true, problem: '', stop: () => stopped.abort() };
  const connect = () => {
    let retryAfter = 1;
    if (stopped.signal.aborted) return;
    request(url, { ...options, signal: stopped.signal })
      .on('response', (response) => {
        retryAfter = response.statusCode === 429 ? Number(response.headers['retry-after']) : 0;
        response.on('data', (chunk) => {
          if (response.statusCode === 200) follower.bytes += chunk.length;
          else follower.problem += chunk;
        });
      })
      .on('error', ({ message }) => (follower.problem += message))
      .on('close', () => {
        if (retryAfter) setTimeout(connect, retryAfter * 1_000).unref();
        else follower.isOpen = false;
      })
      .end();
  };
  connect();
  return follower;
}

export function streamFaults(node: BadDayNode): void {
  test('two collectors follow the logs of a full node, beside kubectl', async () => {
    // One pod stands for 110. Together, the first reads are more than nats-server buffers for the gateway.
    const script = `busybox yes ${'x'.repeat(999)} | busybox head -n 400; echo last; exec sleep 600`;
    await node.startPod(shellPod('talker', script));
    const kubeconfig = (await node.cluster.troupe('kubeconfig', '--path')).stdout.trim();
    const run = async (...args: string[]) =>
      (await runProgram(kubectl, ['--kubeconfig', kubeconfig, ...args], undefined, WITHIN.withinMs)).stdout;
    const { clusters, users } = JSON.parse(await run('config', 'view', '--flatten', '-o', 'json'));
    const [{ cluster }, { user }] = [clusters[0], users[0]];
    const options = {
      ca: atob(cluster['certificate-authority-data']),
      cert: atob(user['client-certificate-data']),
      key: atob(user['client-key-data']),
    };
    const url = `${cluster.server}/api/v1/namespaces/default/pods/talker/log?follow=true`;
    const followers = Array.from({ length: 220 }, () => follow(url, options));
    try {
      await expectNewPodRuns(node);
      const hasAll = () => followers.every(({ bytes, isOpen }) => !isOpen || bytes >= 400_005);
      await until('the collectors have read the logs', () => hasAll() || undefined, 60_000);
      expect(await run('logs', 'talker', '--tail=1')).toBe('last\n');
      const failed = followers.filter(({ bytes, isOpen }) => !isOpen || bytes !== 400_005);
      expect(failed).toEqual([]);
    } finally {
      for (const follower of followers) follower.stop();
      await node.deletePods('talker');
    }
  });

  test('a server that misses its first probes is Ready within their period, without a restart', async () => {
    // Each probe fails twice, and the next regular one is an hour away.
    const probe = (file: string) => ({
      exec: { command: ['sh', '-c', `echo >> ${file}; [ $(busybox wc -l < ${file}) -gt 2 ]`] },
      periodSeconds: 3_600,
      timeoutSeconds: 30,
      failureThreshold: 2,
    });
    const probes = { startupProbe: probe('/startup'), readinessProbe: probe('/readiness') };
    const { status } = await node.startPod(shellPod('late', 'exec sleep 600', probes));
    expect(status!.containerStatuses).toMatchObject([{ ready: true, restartCount: 0 }]);
    await node.deletePods('late');
  });
}
