// The stored form of a Pod's record, from version 2. The node's last report repeats most of the status, so only its
// differences from the status are stored. Pure.
import { sameJson } from '../../schemas/json.ts';
import type { ActorRecord, RecordPacking } from '../runtime/index.ts';
import type { ReportedStatus } from './reported-status.ts';

interface ReportDelta {
  /** The fields of the report that differ from the status. */
  readonly set?: ReportedStatus;
  /** The fields of the status that the report lacks. */
  readonly omit?: readonly string[];
  /** Set if the report's conditions are the first conditions of the status: their number. */
  readonly conditions?: number;
}

export const podPacking: RecordPacking = {
  pack(record) {
    if (record.actor.context.reported === undefined) return record;
    const { reported, ...context } = record.actor.context;
    context.reportDelta = deltaOf(reported as ReportedStatus, record.object.status ?? {});
    return withContext(record, context);
  },
  unpack(record) {
    if (record.actor.context.reportDelta === undefined) return record;
    const { reportDelta, ...context } = record.actor.context;
    context.reported = reportOf(reportDelta as ReportDelta, record.object.status ?? {});
    return withContext(record, context);
  },
};

function withContext({ object, actor }: ActorRecord, context: Record<string, unknown>): ActorRecord {
  return { object, actor: Object.assign({}, actor, { context }) };
}

function deltaOf(reported: ReportedStatus, status: ReportedStatus): ReportDelta {
  const count = reported.conditions?.length;
  const isPrefix = count !== undefined && sameJson(reported.conditions, status.conditions?.slice(0, count));
  const set = Object.entries(reported).filter(
    ([name, value]) =>
      value !== undefined && !(name === 'conditions' ? isPrefix : sameJson(value, status[name])),
  );
  const omit = Object.keys(status).filter((name) => reported[name] === undefined);
  return {
    set: set.length > 0 ? Object.fromEntries(set) : undefined,
    omit: omit.length > 0 ? omit : undefined,
    conditions: isPrefix ? count : undefined,
  };
}

function reportOf({ set, omit = [], conditions }: ReportDelta, status: ReportedStatus): ReportedStatus {
  return {
    ...Object.fromEntries(Object.entries(status).filter(([name]) => !omit.includes(name))),
    ...(conditions !== undefined && { conditions: status.conditions!.slice(0, conditions) }),
    ...set,
  };
}
