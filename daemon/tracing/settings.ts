// Reads the standard OTEL_* variables. They may be set for the whole computer, so one that Troupe cannot honour is a
// warning and never stops a cluster. Warnings quote no endpoint or header, which can hold credentials.
import { accessSync, constants } from 'node:fs';
import { isAbsolute } from 'node:path';

export type Exporter = 'http/protobuf' | 'http/json' | 'console';

export interface TracingSettings {
  /** Undefined when tracing is off. */
  readonly exporter?: Exporter;
  readonly warnings: readonly string[];
}

type Environment = Readonly<Record<string, string | undefined>>;

const FILES = ['CERTIFICATE', 'CLIENT_CERTIFICATE', 'CLIENT_KEY'];
const OTLP = ['ENDPOINT', 'PROTOCOL', 'HEADERS', 'TIMEOUT', 'COMPRESSION', ...FILES];
const SAMPLERS = ['always_on', 'always_off', 'traceidratio'].flatMap((name) => [name, `parentbased_${name}`]);
const NUMBERS = [
  ...['BSP_SCHEDULE_DELAY', 'BSP_EXPORT_TIMEOUT', 'BSP_MAX_QUEUE_SIZE', 'BSP_MAX_EXPORT_BATCH_SIZE'],
  ...['ATTRIBUTE_COUNT_LIMIT', 'ATTRIBUTE_VALUE_LENGTH_LIMIT', 'SPAN_LINK_COUNT_LIMIT'],
  ...['SPAN_ATTRIBUTE_COUNT_LIMIT', 'SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT'],
  ...['EXPORTER_OTLP_TIMEOUT', 'EXPORTER_OTLP_TRACES_TIMEOUT'],
].map((name) => `OTEL_${name}`);
const SUPPORTED: ReadonlySet<string> = new Set([
  ...['OTEL_SDK_DISABLED', 'OTEL_SERVICE_NAME', 'OTEL_RESOURCE_ATTRIBUTES'],
  ...['OTEL_TRACES_EXPORTER', 'OTEL_TRACES_SAMPLER', 'OTEL_TRACES_SAMPLER_ARG'],
  ...OTLP.flatMap((name) => [`OTEL_EXPORTER_OTLP_${name}`, `OTEL_EXPORTER_OTLP_TRACES_${name}`]),
  ...NUMBERS,
]);
/** Variables with a single supported value, each with the hint that is shown for any other value. */
const FIXED: Readonly<Record<string, readonly [string, string]>> = {
  OTEL_METRICS_EXPORTER: ['none', 'scrape /metrics with Prometheus'],
  OTEL_LOGS_EXPORTER: ['none', 'logs are written to standard error'],
  OTEL_PROPAGATORS: ['tracecontext', 'only the W3C traceparent header is propagated'],
};

class InvalidSetting extends Error {}

export function tracingSettings(given: Environment): TracingSettings {
  const set = Object.entries(given).filter(([name, value]) => name.startsWith('OTEL_') && value?.trim());
  const env: Environment = Object.fromEntries(set.map(([name, value]) => [name, value!.trim()]));
  if (set.length === 0 || env.OTEL_SDK_DISABLED?.toLowerCase() === 'true') return { warnings: [] };
  const warnings = Object.entries(env).flatMap(([name, value]) => {
    if (SUPPORTED.has(name) || FIXED[name]?.[0] === value) return [];
    return [`${name} is not supported and has no effect${FIXED[name] ? `: ${FIXED[name][1]}` : ''}`];
  });
  try {
    const exporter = exporterOf(env);
    if (exporter) checkValues(env);
    return { exporter, warnings };
  } catch (error) {
    if (!(error instanceof InvalidSetting)) throw error;
    return { warnings: [`tracing is off: ${error.message}`, ...warnings] };
  }
}

/** The name of the variable that applies: the one for traces, or else the general one. */
function otlpName(env: Environment, suffix: string): string {
  const tracesVariable = `OTEL_EXPORTER_OTLP_TRACES_${suffix}`;
  return env[tracesVariable] === undefined ? `OTEL_EXPORTER_OTLP_${suffix}` : tracesVariable;
}

function oneOf<T extends string>(env: Environment, name: string, allowed: readonly T[]): T | undefined {
  const value = env[name] as T | undefined;
  if (value === undefined || allowed.includes(value)) return value;
  throw new InvalidSetting(`${name}=${JSON.stringify(value)} is not supported: use ${allowed.join(', ')}`);
}

function exporterOf(env: Environment): Exporter | undefined {
  const chosen = oneOf(env, 'OTEL_TRACES_EXPORTER', ['otlp', 'console', 'none']);
  if (chosen === 'none') return undefined;
  if (chosen === 'console') return chosen;
  const name = otlpName(env, 'ENDPOINT');
  const endpoint = env[name];
  if (endpoint === undefined && !chosen) throw new InvalidSetting(`${name} is not set`);
  // The exporter would fall back to its default endpoint.
  if (endpoint !== undefined && !(/^https?:\/\//.test(endpoint) && URL.canParse(endpoint)))
    throw new InvalidSetting(`${name} must be an http:// or https:// URL`);
  oneOf(env, otlpName(env, 'COMPRESSION'), ['gzip', 'none']);
  for (const file of FILES) checkFile(env, otlpName(env, file));
  return oneOf(env, otlpName(env, 'PROTOCOL'), ['http/protobuf', 'http/json']) ?? 'http/protobuf';
}

function checkFile(env: Environment, name: string): void {
  const path = env[name];
  if (path === undefined) return;
  // Detached processes run in the root directory.
  if (!isAbsolute(path)) throw new InvalidSetting(`${name} must be an absolute path`);
  try {
    accessSync(path, constants.R_OK);
  } catch (error) {
    throw new InvalidSetting(`${name} cannot be read: ${(error as NodeJS.ErrnoException).code}`);
  }
}

function checkValues(env: Environment): void {
  const ratio = Number(env.OTEL_TRACES_SAMPLER_ARG);
  if (oneOf(env, 'OTEL_TRACES_SAMPLER', SAMPLERS)?.endsWith('ratio') && env.OTEL_TRACES_SAMPLER_ARG) {
    if (!(ratio >= 0 && ratio <= 1))
      throw new InvalidSetting('OTEL_TRACES_SAMPLER_ARG must be a number from 0 to 1');
  }
  const wrong = NUMBERS.find((name) => !/^\d{1,9}$/.test(env[name] ?? '0'));
  if (wrong) throw new InvalidSetting(`${wrong} must be a whole number`);
}
