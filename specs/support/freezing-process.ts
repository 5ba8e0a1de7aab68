// Freezes a cgroup, and sends itself a signal meanwhile. Its arguments end with: ROOT GROUP MAX_MS SIGNAL.
import { whileFrozen } from '../../drivers/runtime/cgroups/freezer.ts';

const [root, group, maxMs, signal] = process.argv.slice(-4);
void whileFrozen(
  [group!],
  Number(maxMs),
  () => new Promise(() => process.stdout.write('frozen', () => process.kill(process.pid, signal))),
  root,
);
