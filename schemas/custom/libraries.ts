// The libraries that validate custom resources, loaded on first use, and the time limit under which they run.
import { createRequire } from 'node:module';
import { type Context, createContext, Script } from 'node:vm';
import type { Ajv, Options } from 'ajv';
import type { Findings } from '../findings.ts';

export interface Libraries {
  readonly cel: typeof import('@bufbuild/cel');
  readonly celExtensions: typeof import('@bufbuild/cel/ext');
  readonly wellKnown: typeof import('@bufbuild/protobuf/wkt');
  /** RE2 matches in linear time, and has the syntax that Kubernetes uses. */
  readonly compilePattern: (pattern: string) => { test(text: string): boolean };
  readonly newAjv: () => Ajv;
}

let loaded: Libraries | undefined;

export function libraries(): Libraries {
  if (loaded) return loaded;
  const load = createRequire(import.meta.url);
  const [{ RE2JS }, { Ajv }, addFormats] = [load('@bufbuild/re2'), load('ajv'), load('ajv-formats')];
  const compilePattern = (pattern: string) => RE2JS.compile(pattern);
  const options: Options = {
    strict: false,
    logger: false,
    meta: false,
    validateSchema: false,
    ownProperties: true,
    multipleOfPrecision: 9,
    code: { regExp: Object.assign(compilePattern, { code: 're2' }) },
  };
  const formats = ['byte', 'date', 'date-time', 'email', 'hostname', 'int32', 'ipv4', 'ipv6', 'uuid'];
  loaded = {
    cel: load('@bufbuild/cel'),
    celExtensions: load('@bufbuild/cel/ext'),
    wellKnown: load('@bufbuild/protobuf/wkt'),
    compilePattern,
    newAjv: () => addFormats(new Ajv(options), formats),
  };
  return loaded;
}

/** Below the time after which a host that misses its heartbeats gives up its shards. */
const TIME_LIMIT_MS = 2_000;

let sandbox: { readonly script: Script; readonly context: Context } | undefined;

/** Interrupts `work` at the time limit, and reports that at `path`. It covers what the CEL cost budget cannot see. */
export function withinTimeLimit(path: string, findings: Findings, work: () => void): void {
  // A module whose loading is interrupted would stay half loaded.
  libraries();
  sandbox ??= { script: new Script('work()'), context: createContext() };
  sandbox.context.work = work;
  try {
    sandbox.script.runInContext(sandbox.context, { timeout: TIME_LIMIT_MS });
  } catch (error) {
    if ((error as { code?: string }).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
    findings.forbidden(
      path,
      `validation took more than ${TIME_LIMIT_MS} ms: simplify the schema's rules and patterns`,
    );
  } finally {
    sandbox.context.work = undefined;
  }
}
