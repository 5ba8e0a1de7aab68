// The settings of an audit log, as `startCluster` takes them and as a plan stores them.

import type { AuditEvent } from '../../actors/access/audit/event.ts';
import type { AuditPolicy } from '../../actors/access/audit/policy.ts';
import { checkedPolicy, parsePolicy } from '../../actors/access/audit/read-policy.ts';
import { readFileUpToSync } from '../../messaging/system/read-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { MAX_MANIFEST_BYTES } from '../../schemas/manifest.ts';
import { described, fields, integer, ofType, type Rule, refuse, text } from '../../schemas/options.ts';

export const DEFAULT_MAX_SIZE_MB = 100;
export const DEFAULT_MAX_BACKUPS = 5;
export const MOST_BACKUPS = 1_000;

/** At least one of `path`, `nats` and `onEvent` is required. */
export interface AuditOptions {
  /** Each event is appended to this file, as one line of JSON. Default: no file. */
  readonly path?: string;
  /** The file is rotated when it has this many MiB. Default: 100. */
  readonly maxSizeMb?: number;
  /** This many rotated files are kept. Default: 5. */
  readonly maxBackups?: number;
  /** If true, events are published on `troupe.<cluster>.audit`. Default: false. */
  readonly nats?: boolean;
  /** Gets one event at a time. If it throws or rejects, it gets that event again. Default: none. */
  readonly onEvent?: (event: AuditEvent) => unknown;
  /**
   * This `audit.k8s.io/v1` Policy decides what is recorded. Default: the metadata of all requests except probes,
   * discovery and renewals.
   */
  readonly policy?: AuditPolicy;
  /** The policy is read from this YAML or JSON file. Default: none. */
  readonly policyFile?: string;
}

const FIELDS = fields<AuditOptions>({
  path: text,
  maxSizeMb: integer(1),
  maxBackups: integer(0, MOST_BACKUPS),
  nats: ofType('boolean'),
  onEvent: ofType('function'),
  policy: described({ expected: 'an object' }, (policy, path) => checkedPolicy(policy, path)),
  policyFile: text,
});

export const AUDIT_OPTIONS: Rule = described(FIELDS, (value, path, findings) => {
  const options = FIELDS(value, path, findings) as AuditOptions;
  if (!options.path && !options.nats && !options.onEvent) refuse(path, 'requires path, nats or onEvent');
  if (options.policy && options.policyFile) refuse(`${path}.policyFile`, 'cannot be combined with policy');
  for (const name of ['maxSizeMb', 'maxBackups'] as const)
    if (options[name] !== undefined && !options.path) refuse(`${path}.${name}`, 'requires path');
  return options;
});

/** Errors: `BAD_REQUEST`. */
export function readPolicyFile(file: string): AuditPolicy {
  let bytes: Buffer;
  try {
    bytes = readFileUpToSync(file, MAX_MANIFEST_BYTES);
  } catch (cause) {
    throw new TroupeError(
      'BAD_REQUEST',
      `cannot read the audit policy ${file}: ${(cause as Error).message}`,
      { cause },
    );
  }
  return parsePolicy(bytes, file);
}
