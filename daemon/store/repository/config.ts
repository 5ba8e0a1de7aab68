// The file that names the restic repository of a cluster's backups, and has its credentials. Only its path is in the
// plan and the member list, so workers never get the password. Its syntax is a subset of the shell's.
import { readFileSync, statSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { type Backend, backendOf } from '../../../schemas/volume/restic.ts';

const MAX_FILE_BYTES = 65_536;
const ASSIGNMENT = /^(?:export )?([A-Z][A-Z\d_]*)=(?:'([^'\0]*)'|"([^"$`\\\0]*)"|([\w@%+=:,./-]*))$/;
/** The variables that name a file, each with its key in the Secret of a volume repository. */
const FILES: Readonly<Record<string, string>> = {
  RESTIC_CACERT: 'ca.crt',
  SSH_KEY_FILE: 'ssh-privatekey',
  SSH_KNOWN_HOSTS_FILE: 'known_hosts',
};
const COMMON = ['RESTIC_REPOSITORY', 'RESTIC_PASSWORD'];
const VARIABLES = {
  directory: { required: COMMON, optional: [] },
  sftp: { required: [...COMMON, 'SSH_KEY_FILE', 'SSH_KNOWN_HOSTS_FILE'], optional: [] },
  s3: {
    required: [...COMMON, 'AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'],
    optional: ['AWS_SESSION_TOKEN', 'AWS_DEFAULT_REGION', 'RESTIC_CACERT'],
  },
};

export interface RepositoryConfig {
  readonly repository: string;
  readonly secrets: Readonly<Record<string, string>>;
}

/** Errors: `SETUP`, which quotes no credential. */
export function readRepositoryConfig(path: string): RepositoryConfig {
  try {
    const stats = statSync(path, { throwIfNoEntry: false });
    if (!stats) throw new Error('it does not exist');
    if (!stats.isFile() || stats.size > MAX_FILE_BYTES)
      throw new Error(`it must be a regular file of at most ${MAX_FILE_BYTES} bytes`);
    if (stats.mode & 0o007) throw new Error('other users can access it (run chmod 600 on it)');
    return configOf(variablesIn(readFileSync(path)));
  } catch (cause) {
    const reason = (cause as Error).message;
    throw new TroupeError('SETUP', `cannot use the repository configuration ${path}: ${reason}`, { cause });
  }
}

function variablesIn(bytes: Buffer): Record<string, string> {
  const variables: Record<string, string> = {};
  const text = bytes.toString();
  if (text.includes('\uFFFD')) throw new Error('it must be UTF-8 text');
  for (const [index, padded] of text.split(/\r\n?|\n/).entries()) {
    const line = padded.trim();
    if (line === '' || line.startsWith('#')) continue;
    const [, name, ...forms] = ASSIGNMENT.exec(line) ?? [];
    if (!name) throw new Error(`line ${index + 1} must have the form NAME='value'`);
    if (name in variables) throw new Error(`it sets ${name} twice`);
    const value = forms.join('');
    if (value !== value.trim()) throw new Error(`${name} must not begin or end with a space`);
    variables[name] = value;
  }
  return variables;
}

function configOf(variables: Readonly<Record<string, string>>): RepositoryConfig {
  const { RESTIC_REPOSITORY: repository, ...others } = variables;
  if (!repository) throw new Error('it lacks RESTIC_REPOSITORY');
  const { required, optional } = VARIABLES[backendType(repository)];
  const known = [...required, ...optional];
  const unknown = Object.keys(others).find((name) => !known.includes(name));
  if (unknown) throw new Error(`${unknown} does not apply to this repository: use ${known.join(', ')}`);
  const missing = required.filter((name) => !variables[name]);
  if (missing.length > 0) throw new Error(`it lacks ${missing.join(' and ')}`);
  const secrets = Object.entries(others).map(([name, value]) =>
    name in FILES ? [FILES[name], namedFile(name, value)] : [name, value],
  );
  return { repository, secrets: Object.fromEntries(secrets) };
}

function backendType(repository: string): Backend['type'] {
  try {
    return backendOf(repository).type;
  } catch (error) {
    if (!hasCode(error, 'INVALID')) throw error;
    throw new Error(error.message.replace('parameters.repository:', 'RESTIC_REPOSITORY'));
  }
}

function namedFile(name: string, path: string): string {
  const isFile = isAbsolute(path) && statSync(path, { throwIfNoEntry: false })?.isFile();
  if (!isFile) throw new Error(`${name} must be the absolute path of a file`);
  return readFileSync(path, 'utf8');
}
