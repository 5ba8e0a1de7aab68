// The files that a cluster's container gets at its start: those of flags, those that they name, and those that
// variables name. A named file is copied below one folder and its name is rewritten, because at its own path it could
// replace a file of the image, or of a mounted folder. A path that this computer lacks stays, and names a file in the
// container.
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, isAbsolute, resolve } from 'node:path';
import { logWarnings, type Progress } from '../../daemon/reporting.ts';
import { readSettingsFile } from '../../drivers/runtime/containerd/registries-file.ts';
import { stringOf, tomlEntries } from '../../drivers/runtime/containerd/toml-keys.ts';
import { orElse } from '../../schemas/errors.ts';
import { isPlainObject, sameJson } from '../../schemas/json.ts';
import { parseDocuments } from '../../schemas/manifest.ts';
import { editDocument } from '../../schemas/yaml/edit.ts';
import { toYaml } from '../../schemas/yaml/print.ts';
import type { Io } from '../io.ts';
import { flagName } from '../up/remembered-flags.ts';
import { checkIsReadable } from './files.ts';

const NAMED_FILES = '/etc/troupe/named';
const REGISTRY_FILE_KEY = /^(ca|cert|key)_file$/;
/** Programs are not copied, since those of this computer need not run in the container. */
const CONTAINERD_FILE_KEY = /^(base_runtime_spec|ConfigPath|\w+_file|tcp_tls_(ca|cert|key))$/;
const FILE_VARIABLE = /^OTEL_EXPORTER_\w+_(CERTIFICATE|CLIENT_KEY)$/;
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

type Files = Readonly<Record<string, string>>;
/** Copies a file if it exists, and returns its path in the container. */
type Copy = (file: string) => string;

export interface SettingsFiles {
  /** By absolute path in the container. */
  readonly contents: ReadonlyMap<string, Buffer | string>;
  /** The `--env` options of the container. */
  readonly variables: readonly string[];
}

export const innerFile = (flag: string): string => `/etc/troupe/${flagName(flag).slice(2)}`;

/** Makes a line that was printed in the container name the originals. */
export function withOriginalPaths(line: string, files: Files): string {
  let result = line.replaceAll(`${NAMED_FILES}/`, '/');
  for (const [flag, file] of Object.entries(files)) result = result.replaceAll(innerFile(flag), () => file);
  return result;
}

/** Errors: a UsageError if a file cannot be read. */
export function settingsFiles(files: Files, env: Io['env'], progress: Progress): SettingsFiles {
  const contents = new Map<string, Buffer | string>();
  const add = (path: string, file: string) => {
    checkIsReadable(file);
    contents.set(path, readFileSync(file));
    return path;
  };
  const copy: Copy = (file) => (existsSync(file) ? add(NAMED_FILES + resolve(file), file) : file);
  for (const [flag, file] of Object.entries(files)) {
    const path = add(innerFile(flag), file);
    const text = REWRITERS[flag]?.(file, copy);
    if (text !== undefined) contents.set(path, text);
  }
  // The others have no value here, since the headers of an exporter can hold a secret.
  const variables = Object.entries(env)
    .filter(([name]) => name.startsWith('OTEL_'))
    .map(([name, value]) => (value && FILE_VARIABLE.test(name) ? `${name}=${copy(value)}` : name));
  const extra = extraAuthorities(env);
  if (extra) {
    contents.set(extra.path, extra.text);
    variables.push(`NODE_EXTRA_CA_CERTS=${extra.path}`);
  } else if (env.NODE_EXTRA_CA_CERTS)
    logWarnings(progress, [`NODE_EXTRA_CA_CERTS is ignored: no certificate can be read from its file`]);
  return { contents, variables: variables.map((variable) => `--env=${variable}`) };
}

/** containerd and restic trust every file in the folder of `path`. Other certificates have another path. */
export function extraAuthorities(env: Io['env']): { path: string; text: string } | undefined {
  const file = env.NODE_EXTRA_CA_CERTS;
  const certificates = file && orElse('', () => readFileSync(file, 'utf8')).match(CERTIFICATE);
  if (!certificates) return undefined;
  const text = `${certificates.join('\n')}\n`;
  return {
    path: `/etc/ssl/certs/troupe-${createHash('sha256').update(text).digest('hex').slice(0, 12)}.pem`,
    text,
  };
}

/** Each returns the text of the copy, or undefined for an invalid file, which the command in the container reports. */
const REWRITERS: Readonly<Record<string, (file: string, copy: Copy) => string | undefined>> = {
  privateRegistry(file, copy) {
    const text = orElse('', () => readSettingsFile(file));
    const from = onlyDocument(text, file);
    if (from === undefined) return undefined;
    const rewrite = (value: unknown, key = ''): unknown => {
      if (isPlainObject(value))
        return Object.fromEntries(Object.entries(value).map(([name, child]) => [name, rewrite(child, name)]));
      if (typeof value !== 'string' || !value || !REGISTRY_FILE_KEY.test(key)) return value;
      const named = resolve(dirname(file), value);
      return existsSync(named) ? copy(named) : value;
    };
    const to = rewrite(from);
    // An edit keeps the line numbers that errors name, but an anchor prevents it.
    const edited = editDocument(text, 0, from, to) ?? '';
    return sameJson(onlyDocument(edited, file), to) ? edited : toYaml(to);
  },
  containerdConfig(file, copy) {
    let text = orElse('', () => readSettingsFile(file));
    const entries = orElse([], () => tomlEntries(text, file));
    for (const { path, value } of entries) {
      const named = stringOf(value) ?? '';
      if (!CONTAINERD_FILE_KEY.test(path.at(-1)!) || !isAbsolute(named)) continue;
      // An edit keeps the line numbers that errors name.
      for (const written of [JSON.stringify(named), `'''${named}'''`, `'${named}'`])
        text = text.replaceAll(written, () => JSON.stringify(copy(named)));
    }
    return entries.length > 0 ? text : undefined;
  },
};

function onlyDocument(text: string, file: string): unknown {
  const warnings: string[] = [];
  const documents = orElse([], () => parseDocuments(text, file, { onWarning: (one) => warnings.push(one) }));
  return documents.length === 1 && warnings.length === 0 ? documents[0]!.value : undefined;
}
