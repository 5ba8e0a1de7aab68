// `--replicas`: the number of NATS servers that store each write.
import type { Command } from 'commander';
import { UsageError } from '../errors.ts';

/** JetStream's maximum number of replicas for a stream. */
const MAX_REPLICAS = 5;

export function declareReplicas(on: Command): Command {
  return on.option('--replicas <number>', 'JetStream replicas: 1, 3 or 5 (default: 3 on a NATS cluster)');
}

/**
 * Errors: a UsageError unless the count is 1, 3 or 5. An even count tolerates no more failures than the odd one below
 * it.
 */
export function parseReplicasFlag(text: string | undefined, command: string): number | undefined {
  if (text === undefined) return undefined;
  const replicas = Number(text);
  if (/^\d$/.test(text) && replicas % 2 === 1 && replicas <= MAX_REPLICAS) return replicas;
  throw new UsageError(
    `invalid argument "${text}" for "--replicas" flag: must be 1, 3 or ${MAX_REPLICAS}`,
    command,
  );
}
