// Parses the source and destination of `troupe cp`, written as `[[namespace/]pod:]path`. Pure.
import { UsageError } from '../errors.ts';

export interface LocalFileSpec {
  readonly isRemote: false;
  readonly path: string;
}

export interface RemoteFileSpec {
  readonly isRemote: true;
  /** Undefined means the command's namespace. */
  readonly namespace: string | undefined;
  readonly pod: string;
  readonly path: string;
}

export type FileSpec = LocalFileSpec | RemoteFileSpec;

/** A colon marks a remote path, unless the text starts like a local path: `./a:b`, `/a:b`. */
export function parseFileSpec(text: string): FileSpec {
  const colon = text.indexOf(':');
  const formatError = () =>
    new UsageError('filespec must match the canonical format: [[namespace/]pod:]file/path');
  if (colon === 0) throw formatError();
  if (colon < 0 || /^(\.{0,2}\/|~)/.test(text)) return { isRemote: false, path: requirePath(text) };
  const parts = text.slice(0, colon).split('/');
  if (parts.length > 2 || parts.includes('')) throw formatError();
  const [namespace, pod] = parts.length === 2 ? parts : [undefined, parts[0]];
  return { isRemote: true, namespace, pod: pod!, path: requirePath(text.slice(colon + 1)) };
}

function requirePath(path: string): string {
  if (path === '') throw new UsageError('filepath can not be empty');
  return path;
}
