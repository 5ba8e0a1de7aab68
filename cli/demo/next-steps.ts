// The end of the demo: what to try next, with and without a running cluster.

import { dirname, join, relative } from 'node:path';
import { shellWord } from '../../daemon/printed-command.ts';
import { formatRoute } from '../../dashboard/model/route.ts';
import { packageFile } from '../../messaging/system/index.ts';
import { alignRows } from '../print/table.ts';
import type { DemoOptions } from './context.ts';

export function printNextSteps({ command, print }: DemoOptions, after?: 'simulation' | 'docker'): void {
  const real = ['  Run it on real containers, in Docker or Podman:', `${command} demo --docker`];
  const keep = after === 'docker' ? `${command} demo --docker --keep` : `${command} demo --keep`;
  const rows = [
    ...(after === 'simulation' ? [real] : []),
    ['  Keep the cluster, with a dashboard and kubectl:', keep],
    ['  Drive it with NATS tools:', pathOf('docs/guides/nats.md')],
    ['  Run it inside your own service:', pathOf('docs/guides/embedding.md')],
    ['  Find the outages in your manifests:', pathOf('docs/guides/sim-check.md')],
  ];
  print(`\nTry next:\n${alignRows(rows).trimEnd()}`);
}

export function printKeptCluster({ print }: DemoOptions, dashboardUrl: string, kubeconfig: string): void {
  const conversation = formatRoute({ view: 'conversation', object: 'deployments.default.web' });
  print('\nThe cluster is still running. Open its dashboard, and do not share the link:');
  print(`  ${dashboardUrl.replace(/#.*\?/, `${conversation}&`)}`);
  print('Then change something, and watch the messages:');
  print(`  export KUBECONFIG=${shellWord(kubeconfig)}`);
  print('  kubectl scale deployment web --replicas=4');
}

/** The path of a file of the package, relative if it is below the working directory. */
function pathOf(name: string): string {
  const absolute = join(dirname(packageFile('package.json')), name);
  const path = relative(process.cwd(), absolute);
  return path.startsWith('..') ? absolute : path;
}
