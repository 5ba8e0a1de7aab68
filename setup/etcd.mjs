// `node setup/etcd.mjs` prints, as its last line, the path of the etcd that the benchmarks compare with: that of ETCD,
// or else Debian 13's.
import { join } from 'node:path';
import { ensureEtcd } from './newer-programs.mjs';

const { path, why } = await ensureEtcd(join(import.meta.dirname, '..'));
if (why === undefined) process.stdout.write(`\n${path}`);
else {
  process.stderr.write(`error: ${why}\n`);
  process.exitCode = 1;
}
