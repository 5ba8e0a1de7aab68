// Collects what is known about one request of either API, and writes an event for each stage that the policy selects.
// Everything that a client or the cluster supplies is redacted and bounded here.

import type { Clock } from '../../../messaging/ports.ts';
import type { Attributes } from '../../../schemas/access/attributes.ts';
import type { UserInfo } from '../../../schemas/access/user.ts';
import { isStatus, type Status } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import { ANNOTATION, type AuditEvent, type AuditObjectReference } from './event.ts';
import {
  AUDIT_VERSION,
  type AuditPolicy,
  type AuditSettings,
  type AuditStage,
  settingsFor,
} from './policy.ts';
import { isConfidential, redactBody, redactText, redactUri } from './redaction.ts';

/** A larger request or response body is left out. */
const MAX_BODY_CHARACTERS = 256 * 1024;
/** The gateway's limit for all headers, so that the command of an exec is never cut. */
const MAX_URI_CHARACTERS = 64 * 1024;
const MAX_TEXT_CHARACTERS = 1024;

export interface AuditedRequest {
  /** Default: a new ID. */
  readonly auditID?: string;
  readonly uri: string;
  readonly attributes: Attributes;
  readonly apiVersion?: string;
  /** A watch or a stream, which has the stage ResponseStarted. */
  readonly isLongRunning: boolean;
  /** True if `uri` lacks some of the request's options. */
  readonly isTruncated?: boolean;
  readonly sourceIPs?: readonly string[];
  readonly userAgent?: string;
  readonly annotations?: Readonly<Record<string, string | undefined>>;
}

/** The result of authentication and authorization. */
export interface AccessDecision {
  /** The authenticated user. Undefined if that is not known. */
  readonly user?: UserInfo;
  /** Set if the user was allowed to impersonate this one. */
  readonly impersonatedUser?: UserInfo;
  readonly decision?: 'allow' | 'forbid';
  readonly reason?: string;
}

export interface AuditDestination {
  readonly policy: AuditPolicy;
  readonly clock: Clock;
  write(event: AuditEvent): void;
}

export class RequestAudit {
  readonly id: string;
  readonly #log: AuditDestination;
  readonly #request: AuditedRequest;
  readonly #receivedAt: number;
  #access: AccessDecision = {};
  /** Set when the user is known. */
  #settings: AuditSettings | undefined;
  #identity: AuditObjectReference = {};
  #requestObject: unknown;
  #responseObject: unknown;
  #status: Partial<Status> | undefined;
  #body: unknown;
  #isTruncated: boolean;
  #isComplete = false;

  constructor(log: AuditDestination, id: string, request: AuditedRequest) {
    this.id = id;
    this.#log = log;
    this.#request = request;
    this.#isTruncated = request.isTruncated ?? false;
    this.#receivedAt = log.clock.now();
  }

  /** False if the policy records nothing of this request. Call after {@link authorized}. */
  get isRecorded(): boolean {
    return this.#settings?.level !== 'None';
  }

  get recordsRequestBody(): boolean {
    return this.#settings?.level === 'Request' || this.#settings?.level === 'RequestResponse';
  }

  /** Names the user in case the request fails before it is authorized. */
  authenticated(user: UserInfo | undefined): void {
    this.#access = { user };
  }

  /** Selects the level and writes the stage RequestReceived, once. As in Kubernetes, the impersonator selects it. */
  authorized(access: AccessDecision): void {
    if (!this.#settings) {
      const settings = settingsFor(this.#log.policy, access.user, this.#request.attributes);
      this.#settings =
        isConfidential(this.#request.attributes) && settings.level !== 'None'
          ? { ...settings, level: 'Metadata' }
          : settings;
      this.#access = { user: access.user };
      if (access.user) this.#write('RequestReceived', this.#receivedAt);
    }
    this.#access = access;
  }

  /** Call with the decoded body, before anything changes it. */
  requestBody(body: unknown): void {
    if (!this.isRecorded || body === undefined) return;
    const { verb } = this.#request.attributes;
    if (isPlainObject(body) && isPlainObject(body.metadata) && (verb === 'create' || verb === 'update')) {
      const { name, uid, resourceVersion } = body.metadata;
      this.#identity = {
        name: this.#text(name),
        uid: this.#text(uid),
        resourceVersion: this.#text(resourceVersion),
      };
    }
    this.#body = body;
    if (this.recordsRequestBody)
      this.#requestObject = this.#shown(redactBody(body, MAX_BODY_CHARACTERS).value);
  }

  /** Call instead of {@link requestBody} if the request has a body that was not decoded. */
  unreadBody(): void {
    this.#isTruncated ||= this.recordsRequestBody;
  }

  /** Records a complete response. `body` is called only if the event needs it. */
  responded(code: number, body?: { readonly bytes?: number; read(): unknown }): void {
    if (this.#status) return;
    this.authorized(this.#access);
    this.#status = { metadata: {}, code };
    const wantsBody =
      this.#settings?.level === 'RequestResponse' && this.#request.attributes.path === undefined;
    const mayBeStatus = code >= 300 || this.#request.attributes.verb === 'delete';
    if (body && this.isRecorded && (wantsBody || mayBeStatus)) {
      const value = (body.bytes ?? 0) > 4 * MAX_BODY_CHARACTERS ? undefined : body.read();
      const status = isStatus(value) ? this.#shownStatus(value) : undefined;
      if (status) this.#status = { ...status, code };
      if (wantsBody && this.#access.decision)
        this.#responseObject = status
          ? { kind: 'Status', apiVersion: 'v1', ...status }
          : this.#shown(value === undefined ? value : redactBody(value, MAX_BODY_CHARACTERS).value);
    }
    if (this.#request.isLongRunning && code !== 401) this.#write('ResponseStarted');
  }

  /** Writes the last event, once. `code` applies if there was no response. */
  complete(code: number): void {
    if (this.#isComplete) return;
    this.#isComplete = true;
    this.responded(code);
    // Kubernetes reports a failed authentication in this stage alone.
    this.#write(
      this.#status?.code === 401 && !this.#access.decision ? 'ResponseStarted' : 'ResponseComplete',
    );
  }

  /** A webhook, a policy or a failed patch can quote the body, so only the authorizer's messages are always kept. */
  #shownStatus({ status, message, reason, details, code }: Status): Partial<Status> {
    const { name, group, kind, uid, causes, retryAfterSeconds } = details ?? {};
    const isQuotable =
      this.#access.decision === 'forbid' ||
      !(
        isConfidential(this.#request.attributes) || redactBody(this.#body, MAX_BODY_CHARACTERS).isConfidential
      );
    const known = { name, group, kind, uid, causes: isQuotable ? causes : undefined, retryAfterSeconds };
    const hasDetails = Object.values(known).some((value) => value !== undefined);
    const shown = {
      metadata: {},
      status,
      message: isQuotable ? message : undefined,
      reason,
      details: hasDetails ? known : undefined,
      code,
    };
    return this.#shown(redactBody(shown, MAX_URI_CHARACTERS).value) ?? { metadata: {}, status, code };
  }

  #shown(value: unknown): object | undefined {
    this.#isTruncated ||= value === undefined;
    if (this.#settings?.omitManagedFields && isPlainObject(value)) {
      for (const object of [value, ...(Array.isArray(value.items) ? value.items : [])])
        if (isPlainObject(object?.metadata)) delete object.metadata.managedFields;
    }
    return value as object | undefined;
  }

  #cut(text: string, maxCharacters: number): string {
    this.#isTruncated ||= text.length > maxCharacters;
    return text.slice(0, maxCharacters);
  }

  #text(value: unknown): string | undefined {
    return typeof value === 'string' && value ? redactText(this.#cut(value, MAX_TEXT_CHARACTERS)) : undefined;
  }

  #objectRef(): AuditObjectReference | undefined {
    const { resource, namespace, name, group, subresource, path } = this.#request.attributes;
    if (path !== undefined) return undefined;
    return {
      resource: this.#text(resource),
      namespace: this.#text(namespace),
      name: this.#text(name) ?? this.#identity.name,
      uid: this.#identity.uid,
      apiGroup: this.#text(group),
      apiVersion: this.#text(this.#request.apiVersion),
      resourceVersion: this.#identity.resourceVersion,
      subresource: this.#text(subresource),
    };
  }

  #annotations(): Record<string, string> | undefined {
    const { decision, reason = '' } = this.#access;
    const given = Object.entries(this.#request.annotations ?? {}).filter(([, text]) => text !== undefined);
    const entries = [
      ...given.map(([name, text]) => [name, this.#text(text) ?? '']),
      ...(decision
        ? [
            [ANNOTATION.decision, decision],
            [ANNOTATION.reason, reason],
          ]
        : []),
      ...(this.#isTruncated ? [[ANNOTATION.truncated, 'true']] : []),
    ];
    return entries.length > 0 ? Object.fromEntries(entries) : undefined;
  }

  #write(stage: AuditStage, atMs = this.#log.clock.now()): void {
    const { level, omitStages } = this.#settings!;
    if (level === 'None' || omitStages.includes(stage)) return;
    const { uri, attributes, sourceIPs, userAgent } = this.#request;
    this.#log.write({
      kind: 'Event',
      apiVersion: AUDIT_VERSION,
      level,
      auditID: this.id,
      stage,
      requestURI: redactUri(this.#cut(uri, MAX_URI_CHARACTERS), attributes),
      verb: this.#text(attributes.verb) ?? '',
      user: this.#access.user ?? {},
      impersonatedUser: this.#access.impersonatedUser,
      sourceIPs,
      userAgent: this.#text(userAgent),
      objectRef: this.#objectRef(),
      responseStatus: this.#status,
      requestObject: this.#requestObject,
      responseObject: this.#responseObject,
      requestReceivedTimestamp: microTime(this.#receivedAt),
      stageTimestamp: microTime(atMs),
      annotations: this.#annotations(),
    });
  }
}

/** Kubernetes' MicroTime, whose parser requires six digits. */
function microTime(ms: number): string {
  return new Date(ms).toISOString().replace('Z', '000Z');
}
