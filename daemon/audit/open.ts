// Opens the audit log of a host process or an embedded cluster.
import { DEFAULT_AUDIT_POLICY } from '../../actors/access/audit/default-policy.ts';
import { AuditLog, type AuditLogOptions } from '../../actors/access/audit/log.ts';
import { natsSink } from '../../actors/access/audit/nats-sink.ts';
import { checkedPolicy } from '../../actors/access/audit/read-policy.ts';
import type { AuditSink } from '../../actors/access/audit/sink-queue.ts';
import type { World } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { fileSink, prepareLogFile } from './file-sink.ts';
import { type AuditOptions, DEFAULT_MAX_BACKUPS, DEFAULT_MAX_SIZE_MB, readPolicyFile } from './options.ts';

/** Errors: `BAD_REQUEST` for an invalid policy, `SETUP` if the file cannot be written. */
export function openAuditLog(options: AuditOptions, cluster: string, world: World): AuditLog {
  const random = world.random.fork('audit');
  // Sinks take real time, also when the cluster's time is virtual.
  const clock = { ...systemClock(), now: () => world.clock.now() };
  const settings = auditSettings(options, cluster, { ...world, random });
  return new AuditLog({ ...settings, clock, random, trace: world.trace });
}

/** Errors: as {@link openAuditLog}. */
export function auditSettings(
  options: AuditOptions,
  cluster: string,
  { bus, random }: World,
): Pick<AuditLogOptions, 'policy' | 'sinks'> {
  const {
    path,
    maxSizeMb = DEFAULT_MAX_SIZE_MB,
    maxBackups = DEFAULT_MAX_BACKUPS,
    policyFile,
    onEvent,
  } = options;
  const policy = policyFile
    ? readPolicyFile(policyFile)
    : checkedPolicy(options.policy ?? DEFAULT_AUDIT_POLICY, 'policy');
  const sinks: AuditSink[] = [];
  if (path) sinks.push(fileSink({ path: prepareLogFile(path), maxBytes: maxSizeMb * 2 ** 20, maxBackups }));
  if (options.nats) sinks.push(natsSink(bus, random, cluster));
  if (onEvent) sinks.push(callbackSink(onEvent));
  return { policy, sinks };
}

function callbackSink(onEvent: NonNullable<AuditOptions['onEvent']>): AuditSink {
  return {
    name: 'callback',
    async write([line], onStored) {
      await onEvent(JSON.parse(String(line)));
      onStored(1);
    },
  };
}
