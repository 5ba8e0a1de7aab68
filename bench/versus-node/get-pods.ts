// Times `troupe get pods` and, as its baseline, `kubectl get pods` on the same cluster of Troupe.
import { execFileSync } from 'node:child_process';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { programPath } from '../../daemon/supervision/roles.ts';
import { type Figure, quantile, scaled } from '../figures.ts';
import { KUBECTL } from './cluster.ts';

const ROUNDS = 21;
const LISTED_POD = /^client +1\/1 +Running/m;

export function getPods(directory: string): Figure[] {
  const { context, kubeconfig } = statePaths(directory);
  const round = () => ({
    troupe: elapsedMs(
      process.execPath,
      [programPath(), 'get', 'pods', '--context-file', context],
      LISTED_POD,
    ),
    kubectl: elapsedMs(KUBECTL, ['get', 'pods', '--kubeconfig', kubeconfig], LISTED_POD),
    empty: elapsedMs(process.execPath, ['--eval', '0'], /^$/),
  });
  console.log(`# kubectl ${/\d+\.\d+\.\d+/.exec(String(execFileSync(KUBECTL, ['version', '--client'])))}`);
  // Fills kubectl's discovery cache and Troupe's compile cache.
  round();
  const rounds = Array.from({ length: scaled(ROUNDS) }, round);
  const median = (program: keyof ReturnType<typeof round>) =>
    quantile(
      rounds.map((one) => one[program]),
      0.5,
    );
  return [
    { name: 'get-pods', unit: 'ms', value: median('troupe'), baseline: median('kubectl') },
    { name: 'empty-node-program', unit: 'ms', value: median('empty'), baseline: median('kubectl') },
  ];
}

function elapsedMs(program: string, args: readonly string[], expected: RegExp): number {
  const since = performance.now();
  const output = execFileSync(program, args, { encoding: 'utf8' });
  if (!expected.test(output)) throw new Error(`${program} ${args.join(' ')} printed: ${output}`);
  return performance.now() - since;
}
