// The CPU cost of `troupe sim check` on an application of twelve services.
import { checkApplication } from '../lab/check/check.ts';
import { readConfig } from '../lab/check/config.ts';
import { loadInput } from '../lab/check/input.ts';
import { runSeed } from '../lab/index.ts';
import type { Figure } from './figures.ts';

const SERVICES = 12;

/** Every service has mistakes, so that the figure includes margin searches and reruns with patches. */
function serviceManifests(index: number): object[] {
  const name = `service-${index}`;
  const [metadata, labels] = [{ name }, { app: name }];
  const probe = { httpGet: { path: '/health', port: 8080 } };
  const container = {
    name: 'server',
    image: `example/${name}:1`,
    ports: [{ containerPort: 8080 }],
    resources: { requests: { cpu: '100m', memory: '128Mi' } },
    readinessProbe: probe,
    livenessProbe: probe,
  };
  const hasDisk = index % 4 === 0;
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  const spec = {
    replicas: 3,
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers: [container] } },
    ...(hasDisk && {
      serviceName: name,
      volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
    }),
  };
  return [
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector: labels, ports: [{ port: 8080 }] } },
    { apiVersion: 'apps/v1', kind: hasDisk ? 'StatefulSet' : 'Deployment', metadata, spec },
  ];
}

export async function simCheck(): Promise<Figure[]> {
  const items = Array.from({ length: SERVICES }, (_, index) => serviceManifests(index)).flat();
  const text = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  const start = process.cpuUsage();
  const input = await loadInput({ paths: ['app.json'], sources: async (name) => [{ name, text }] });
  const { runs, gaps } = await checkApplication({
    input,
    config: readConfig(input),
    seed: 1,
    replayOf: () => '',
    async map(tasks, work) {
      const results = [];
      for (const task of tasks) results.push(await work(task, runSeed));
      return results;
    },
  });
  if (gaps.length > 0) throw new Error(gaps.map(({ message }) => message).join('\n'));
  const { user, system } = process.cpuUsage(start);
  return [
    { name: 'sim-check', value: (user + system) / 1e6, unit: 'CPU-s' },
    { name: 'sim-check-runs', value: runs, unit: 'runs' },
  ];
}
