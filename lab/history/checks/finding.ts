// The ways in which a history can break the contract of the API.
import { isRefused, keyOf, type Operation } from '../history.ts';

/** The names of the checks. docs/reference/scenarios.md lists each with its rule. */
export const CHECKS = [
  'lost-write',
  'applied-twice',
  'refused-applied',
  'unavailable-applied',
  'foreign-reply',
  'forked-version',
  'phantom-write',
  'write-order',
  'broken-precondition',
  'false-conflict',
  'unexpected-status',
  'stale-read',
  'list-snapshot',
  'watch-gap',
  'watch-order',
  'watch-type',
  'no-progress',
] as const;

export type CheckName = (typeof CHECKS)[number];

export interface Finding {
  readonly check: CheckName;
  readonly message: string;
  readonly atMs: number;
}

export function finding(check: CheckName, operation: Operation, text: string): Finding {
  const { id, verb, plural, name, client, status, startMs } = operation;
  const target = name ? keyOf(operation) : plural;
  const request = `request ${id} (${verb} ${target} by ${client}, status ${status})`;
  return { check, message: `${request} ${text}`, atMs: startMs };
}

/** For a request that is known to have been applied. Returns a finding if its reply was a rejection. */
export function appliedDespiteRefusal(operation: Operation, evidence: string): Finding[] {
  if (!isRefused(operation)) return [];
  const check = operation.status === 503 ? 'unavailable-applied' : 'refused-applied';
  return [finding(check, operation, `${evidence}, but the reply was "${operation.message}"`)];
}
