// The default name of this computer's node, from which that of its host derives.
import { hostname } from 'node:os';

/** Returns this computer's hostname as a valid object name. */
export function computerName(): string {
  const name = hostname()
    .toLowerCase()
    .replace(/[^a-z0-9.-]/g, '-')
    .replace(/^[^a-z0-9]+|[^a-z0-9]+$/g, '');
  return name || 'node';
}
