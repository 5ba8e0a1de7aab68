// The last lines of a process's log, for an error message. They contain no secrets.
import { readFileSync } from 'node:fs';
import { orElse } from '../../schemas/errors.ts';
import type { StateDirectory } from './state-directory.ts';

const TAIL_LINES = 4;

export function readLog(paths: StateDirectory, part: string): string {
  return orElse('', () => readFileSync(paths.log(part), 'utf8'));
}

/** Starts with a line break, unless the log is empty. */
export function logTail(paths: StateDirectory, part: string): string {
  const lines = readLog(paths, part).trimEnd().split('\n').slice(-TAIL_LINES).filter(Boolean);
  return lines.length === 0 ? '' : [`\n${paths.log(part)}:`, ...lines].join('\n  ');
}
