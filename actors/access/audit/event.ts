// The `audit.k8s.io/v1` Event: one stage of one request.
import type { UserInfo } from '../../../schemas/access/user.ts';
import type { Status } from '../../../schemas/errors.ts';
import type { AUDIT_VERSION, AuditLevel, AuditStage } from './policy.ts';

export interface AuditObjectReference {
  readonly resource?: string;
  readonly namespace?: string;
  readonly name?: string;
  readonly uid?: string;
  readonly apiGroup?: string;
  readonly apiVersion?: string;
  readonly resourceVersion?: string;
  readonly subresource?: string;
}

export interface AuditEvent {
  readonly kind: 'Event';
  readonly apiVersion: typeof AUDIT_VERSION;
  readonly level: AuditLevel;
  /** The same in all stages of a request. */
  readonly auditID: string;
  readonly stage: AuditStage;
  readonly requestURI: string;
  readonly verb: string;
  /** Empty if authentication failed. */
  readonly user: Partial<UserInfo>;
  readonly impersonatedUser?: UserInfo;
  readonly sourceIPs?: readonly string[];
  readonly userAgent?: string;
  readonly objectRef?: AuditObjectReference;
  readonly responseStatus?: Partial<Status>;
  readonly requestObject?: unknown;
  readonly responseObject?: unknown;
  readonly requestReceivedTimestamp: string;
  readonly stageTimestamp: string;
  readonly annotations?: Readonly<Record<string, string>>;
}

export const ANNOTATION = {
  decision: 'authorization.k8s.io/decision',
  reason: 'authorization.k8s.io/reason',
  truncated: 'audit.k8s.io/truncated',
  subject: 'troupe.dev/nats-subject',
  requestId: 'troupe.dev/request-id',
} as const;
