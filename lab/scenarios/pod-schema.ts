// The fields of a scenario file that describe simulated containers and their clients.
import { integer, oneOf, optional, percent, required, scalar } from '../../schemas/options.ts';
import { parseQuantity } from '../../schemas/quantity.ts';
import type { Read } from '../../schemas/shape.ts';
import { duration, flag, listOf, matching, record, selector, serviceName, text } from './fields.ts';
import type { ProbeBehavior } from './scenario.ts';

export const DEFAULT_RATE = 10;
const MAX_RATE = 1_000_000;

const port = integer(1, 65_535);
const dependsOn = optional(listOf(serviceName));
const memory = scalar('a quantity, such as 512Mi', (value) =>
  typeof value === 'string' && !value.startsWith('-') && parseQuantity(value).ok ? value : undefined,
);

const probeFields = record<ProbeBehavior>({
  probe: optional(oneOf('startup', 'liveness', 'readiness')),
  path: optional(matching('a path that starts with /', /^\//)),
  port: optional(port),
  command: optional(text),
  startTimeMs: optional(duration),
  dependsOn,
  needsQuorum: optional(flag),
  responseTimeMs: optional(duration),
  fails: optional(flag),
});

const probe: Read<ProbeBehavior> = (value, path, findings) => {
  const read = probeFields(value, path, findings);
  if (read.command !== undefined && (read.path ?? read.port) !== undefined)
    findings.forbidden(`${path}.command`, 'may not be set together with path or port');
  return read;
};

/** From `atMs` after the start of the fault phase. A field that is absent keeps its value from the period before. */
export interface UsagePeriod {
  readonly atMs: number;
  /** Quantities for each container. */
  readonly cpu?: string;
  readonly memory?: string;
  /** The CPU that the workload's running containers share evenly, in addition to `cpu`. */
  readonly sharedCpu?: string;
}

const cpu = optional(
  scalar('a quantity, such as 250m', (value) =>
    /^(string|number)$/.test(typeof value) && !`${value}`.startsWith('-') && parseQuantity(`${value}`).ok
      ? `${value}`
      : undefined,
  ),
);
const periods = listOf(
  record<UsagePeriod>({ atMs: optional(duration, 0), cpu, sharedCpu: cpu, memory: optional(memory) }),
  1,
);
const usage: Read<UsagePeriod[]> = (value, path, findings) => {
  const read = periods(value, path, findings);
  const early = read.findIndex((one, index) => index > 0 && one?.atMs <= (read[index - 1]?.atMs ?? 0));
  if (early > 0) findings.forbidden(`${path}[${early}].at`, 'must be later than that of the entry before');
  return read;
};

export const image = record({
  image: required(text),
  namespace: optional(text),
  selector: optional(selector),
  container: optional(text),
  pullTimeMs: optional(duration),
  startTimeMs: optional(duration),
  crashAfterMs: optional(duration),
  crashPercent: optional(percent),
  completeAfterMs: optional(duration),
  dependsOn,
  ports: optional(listOf(port)),
  shutdownDelayMs: optional(duration),
  shutdownTimeMs: optional(duration),
  memory: optional(memory),
  usage: optional(usage),
  quorum: optional(integer(1, 10_000)),
  probes: optional(listOf(probe)),
});

export const client = record({
  service: required(serviceName),
  port: optional((value, path, findings) => (typeof value === 'string' ? text : port)(value, path, findings)),
  rate: optional(integer(1, MAX_RATE), DEFAULT_RATE),
});
