// Adapts a pino-compatible logger to the Trace port.
import type { Trace, TraceLevel } from '../messaging/ports.ts';
import { systemClock } from '../messaging/system/index.ts';
import { standardErrorTrace } from '../messaging/system/standard-error.ts';
import { TroupeError } from '../schemas/errors.ts';
import { FoldedLog } from './actors/folded-log.ts';

/** The part of pino's interface that Troupe uses. `console` also fits. */
export type Logger = Record<TraceLevel, (fields: object, message: string) => void>;

const LEVELS = ['debug', 'info', 'warn', 'error'] as const;

/** Errors: `BAD_REQUEST`. */
export function traceOf({ logger, trace }: { readonly logger?: Logger; readonly trace?: Trace }): Trace {
  if (logger === undefined) return trace ? guarded(trace) : defaultTrace();
  if (trace) throw new TroupeError('BAD_REQUEST', 'logger and trace cannot be used together');
  if (LEVELS.some((level) => typeof logger?.[level] !== 'function'))
    throw new TroupeError('BAD_REQUEST', `logger must have the methods ${LEVELS.join(', ')}`);
  return guarded(loggerTrace(logger, {}));
}

/** Its timers keep no process alive, and are no part of a run in virtual time. */
function defaultTrace(): Trace {
  const clock = systemClock({ background: true });
  return new FoldedLog(standardErrorTrace(clock), clock).with({});
}

/** Troupe logs from timers and between commits, where an exception would end the process or the work. */
function guarded(trace: Trace, state = { hasFailed: false }): Trace {
  const report = (error: unknown) => {
    if (state.hasFailed) return;
    state.hasFailed = true;
    const text = 'the logger has failed; each entry on which it fails is dropped';
    process.emitWarning(text, {
      type: 'TroupeWarning',
      detail: error instanceof Error ? error.stack : undefined,
    });
  };
  return {
    log(...entry) {
      try {
        const result: unknown = trace.log(...entry);
        if (result) Promise.resolve(result).catch(report);
      } catch (error) {
        report(error);
      }
    },
    with: (fields) => guarded(trace.with(fields), state),
  };
}

function loggerTrace(logger: Logger, bound: Record<string, unknown>): Trace {
  return {
    log(level, message, more) {
      const fields = { ...bound, ...more };
      const { error, ...others } = fields;
      // pino serializes an Error only under the key `err`.
      return logger[level](error instanceof Error ? { ...others, err: error } : fields, message);
    },
    with: (more) => loggerTrace(logger, { ...bound, ...more }),
  };
}

/** Logs the warnings of the API, and passes them to the `onWarning` option. */
export function warningHandler(
  trace: Trace,
  onWarning?: (warning: string) => void,
): (warning: string) => void {
  return (warning) => {
    trace.log('warn', 'API warning', { warning });
    onWarning?.(warning);
  };
}
