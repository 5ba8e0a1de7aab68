// The flags with which `up` signs the NATS credentials of pods on the user's own servers.
import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { ClusterPlan } from '../../daemon/state/state-directory.ts';
import { isAccountKey } from '../../messaging/nats/trust.ts';
import { UsageError } from '../errors.ts';

export interface SignerFlags {
  readonly natsSigningKey?: string;
  readonly natsAccount?: string;
}

export function declareSigner(on: Command): Command {
  return on
    .option(
      '--nats-account <key>',
      'with --server: public key of the NATS account for pods and their streams',
    )
    .option(
      '--nats-signing-key <path>',
      "file with a signing key of that account, for the pods' credentials",
      (path) => resolve(path),
    );
}

export function parseSignerFlags(
  { natsSigningKey: keyFile, natsAccount: account }: SignerFlags,
  command: string,
): ClusterPlan['natsSigner'] {
  if (keyFile === undefined && account === undefined) return undefined;
  if (keyFile === undefined || account === undefined)
    throw new UsageError('--nats-account and --nats-signing-key must be used together', command);
  // The value is not quoted, because it could be a seed.
  if (!account.startsWith('A') || !isAccountKey(account))
    throw new UsageError("invalid --nats-account: must be an account's public key (A…)", command);
  return { keyFile, account };
}
