// Volume access modes, and the validation rules that volumes and claims share.
import type { Findings } from '../findings.ts';
import { nanosOf } from '../quantity.ts';

/** Each mode with its abbreviation, in the order in which Kubernetes prints them. */
export const ACCESS_MODES = {
  ReadWriteOnce: 'RWO',
  ReadOnlyMany: 'ROX',
  ReadWriteMany: 'RWX',
  ReadWriteOncePod: 'RWOP',
} as const;

const NAMES = Object.keys(ACCESS_MODES).sort();

/** `RWO,ROX`. */
export function shortModes(modes: readonly string[] | undefined): string {
  const short = Object.entries(ACCESS_MODES).filter(([mode]) => modes?.includes(mode));
  return short.map(([, text]) => text).join(',');
}

export function checkAccessModes(
  modes: readonly string[] | undefined,
  path: string,
  findings: Findings,
  missing?: string,
): void {
  if (!modes?.length) findings.required(path, missing);
  for (const mode of modes ?? []) if (!NAMES.includes(mode)) findings.unsupported(path, mode, NAMES);
  if (modes?.includes('ReadWriteOncePod') && new Set(modes).size > 1) {
    findings.forbidden(path, 'may not use ReadWriteOncePod with other access modes');
  }
}

/** A size must be greater than zero. */
export function checkSize(size: string, path: string, findings: Findings): void {
  if (nanosOf(size) <= 0n) findings.invalid(path, size, 'must be greater than zero');
}
