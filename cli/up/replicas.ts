// The flag that says how many NATS servers keep each write.
import type { Command } from 'commander';
import { UsageError } from '../errors.ts';

/** As many as a stream of NATS can have. */
const MOST = 5;

export function declareReplicas(on: Command): Command {
  return on.option('--replicas <number>', 'JetStream replicas: 1, 3 or 5 (default: 3 on a NATS cluster)');
}

/** Errors: a UsageError for what is no number of copies; an even one outlives no more losses than one less. */
export function replicasOf(text: string | undefined, command: string): number | undefined {
  if (text === undefined) return undefined;
  const replicas = Number(text);
  if (/^\d$/.test(text) && replicas % 2 === 1 && replicas <= MOST) return replicas;
  throw new UsageError(`invalid argument "${text}" for "--replicas" flag: must be 1, 3 or ${MOST}`, command);
}
