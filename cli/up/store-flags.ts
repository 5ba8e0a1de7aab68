// The flags of `troupe up` that act on the private store before its server starts. Neither is saved in the cluster
// plan.
import type { Command } from 'commander';

export function declareStore(on: Command): Command {
  return on
    .option('--accept-data-loss', 'start with what is left of a damaged store')
    .option('--encryption-key-file <path>', 'encrypt the store with the key in this file');
}
