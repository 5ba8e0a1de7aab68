// The two kinds of admission webhook configuration, and the plugins that call their webhooks.

import { type ErrorDetails, TroupeError } from '../../../schemas/errors.ts';
import { REVIEW_VERSIONS } from '../../../schemas/extension/client-config.ts';
import {
  mutatingWebhookKind,
  validatingWebhookKind,
  type Webhook,
  type WebhookConfiguration,
} from '../../../schemas/extension/webhook-configuration.ts';
import { sameJson } from '../../../schemas/json.ts';
import { converted, type Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { jsonPatch } from '../../../schemas/patch/json-patch.ts';
import { tenantOf } from '../../flow-control/flow-control.ts';
import {
  type ActorDefinition,
  type AdmissionHost,
  type AdmissionPlugin,
  type AdmissionRequest,
  decodeMutated,
  paced,
  passiveActor,
  summarize,
  WEBHOOK_ORDER,
} from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { authorizerFor } from '../authorizer-variable.ts';
import { matchedVersion, matchesConditions, matchesSelectors } from '../matching.ts';
import { parseJsonQuietly, sendReview, simulatedBackendReason } from './call.ts';
import { buildReviewRequest, webhookDenial } from './review.ts';

interface AdmissionResponse {
  readonly status?: Record<string, unknown>;
  readonly [field: string]: unknown;
}

const webhooksIn = summarize(({ record }: ViewEntry<WebhookConfiguration>) => record.object.webhooks ?? []);

export const WEBHOOK_CONFIGURATIONS: readonly ActorDefinition[] = [
  definitionOf(mutatingWebhookKind, {
    mutate(request, host) {
      const hooks = hooksFor(mutatingWebhookKind, request, host);
      return hooks && mutate(hooks, request, host);
    },
  }),
  definitionOf(validatingWebhookKind, {
    validate(request, host) {
      const hooks = hooksFor(validatingWebhookKind, request, host);
      return hooks && validate(hooks, request, host);
    },
  }),
];

function definitionOf(kind: Kind, hooks: Partial<AdmissionPlugin>): ActorDefinition {
  const warning: AdmissionPlugin<WebhookConfiguration> = {
    name: 'SimulatedWebhookWarning',
    kinds: [kind.plural],
    validate({ object: { webhooks = [] }, warn }, host) {
      for (const { name, clientConfig } of webhooks) {
        const skipReason = simulatedBackendReason(clientConfig, host);
        if (skipReason) warn(`admission webhook "${name}" will be skipped: ${skipReason}`);
      }
    },
  };
  const operations = ['CREATE', 'UPDATE', 'DELETE', 'CONNECT'] as const;
  return {
    ...passiveActor(kind),
    admission: [
      warning,
      {
        name: kind.kind,
        kinds: '*',
        operations,
        order: WEBHOOK_ORDER,
        isActive: ({ view }) => view.count(kind.plural) > 0,
        ...hooks,
      },
    ],
  };
}

/** The webhooks whose rules match, ordered by the name of their configuration; undefined when there are none. */
function hooksFor(kind: Kind, request: AdmissionRequest, { view }: AdmissionHost): Webhook[] | undefined {
  if (view.count(kind.plural) === 0) return undefined;
  // A broken webhook must block neither its own removal nor the start of a host.
  if (request.kind.apiVersion === kind.apiVersion || request.from === 'host') return undefined;
  const hooks = [...view.all(kind.plural)]
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .flatMap(webhooksIn)
    .filter((hook) => matchedVersion(hook, request));
  return hooks.length > 0 ? hooks : undefined;
}

async function validate(hooks: Webhook[], request: AdmissionRequest, host: AdmissionHost): Promise<void> {
  const results = await Promise.allSettled(hooks.map((hook) => invoke(hook, request, host)));
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}

/** Calls the webhooks in order, then reinvokes each `IfNeeded` webhook if the object changed after its call. */
async function mutate(
  hooks: Webhook[],
  request: AdmissionRequest,
  host: AdmissionHost,
): Promise<KubeObject | undefined> {
  const current = { ...request };
  const results = new Map<Webhook, KubeObject>();
  const run = async (hook: Webhook) => {
    const invoked = await invoke(hook, current, host);
    if (!invoked) return;
    if (invoked.patch.length > 0) {
      const object = await patched(hook, invoked, request);
      if (!sameJson(object, current.object)) current.object = object;
    }
    if (hook.reinvocationPolicy === 'IfNeeded') results.set(hook, current.object);
  };
  for (const hook of hooks) await run(hook);
  for (const [hook, result] of [...results]) if (result !== current.object) await run(hook);
  return current.object === request.object ? undefined : current.object;
}

interface WebhookResult {
  /** The object that the webhook received. */
  readonly sent: unknown;
  readonly patch: readonly unknown[];
}

async function patched(
  { name }: Webhook,
  { sent, patch }: WebhookResult,
  request: AdmissionRequest,
): Promise<KubeObject> {
  try {
    if (['DELETE', 'CONNECT'].includes(request.operation))
      throw new Error(`${request.operation} has no object to change`);
    const object = jsonPatch(sent, patch) as KubeObject;
    const { kind, apiVersion } = sent as KubeObject;
    if (object.kind !== kind || object.apiVersion !== apiVersion)
      throw new Error('kind and apiVersion cannot be changed');
    if (kind !== request.kind.kind) return object;
    // Only Troupe may set these fields.
    const { resourceVersion, deletionTimestamp, deletionGracePeriodSeconds } = request.object.metadata;
    const metadata = { ...object.metadata, resourceVersion, deletionTimestamp, deletionGracePeriodSeconds };
    return decodeMutated(await converted({ ...object, metadata }, request.kind), request);
  } catch (error) {
    throw internal(`admission webhook "${name}" returned an invalid patch`, error, { webhook: name });
  }
}

/**
 * Returns undefined if the webhook does not apply, or failed with `failurePolicy: Ignore`. Throws if it denies the
 * request.
 */
async function invoke(
  hook: Webhook,
  request: AdmissionRequest,
  host: AdmissionHost,
): Promise<WebhookResult | undefined> {
  const { name, clientConfig, timeoutSeconds, failurePolicy } = hook;
  if (!(await matchesSelectors(hook, request, host))) return undefined;
  const review = await buildReviewRequest(request, matchedVersion(hook, request)!);
  const skip = (skipReason: string) =>
    void request.warn(`admission webhook "${name}" was skipped: ${skipReason}`);
  // `failurePolicy` applies when a condition fails to evaluate, but not when the host is overloaded.
  const evaluate = () => matchesConditions(hook, review, authorizerFor(host, review));
  const matched = await paced(host.world, hook, evaluate, request.user && tenantOf(request.user));
  let response: AdmissionResponse;
  let patch: unknown[];
  try {
    if (typeof matched === 'string') throw new Error(matched);
    if (!matched) return undefined;
    const callError = clientConfig.service && host.world.simulatedCallError?.(clientConfig.service);
    if (callError) throw new Error(callError);
    const skipReason = simulatedBackendReason(clientConfig, host);
    if (skipReason) return skip(skipReason);
    const version = hook.admissionReviewVersions.find((one) => REVIEW_VERSIONS.includes(one));
    const body = { apiVersion: `admission.k8s.io/${version}`, kind: 'AdmissionReview', request: review };
    response = await sendReview(clientConfig, body, timeoutSeconds!, host);
    patch = response.allowed === true ? patchIn(response, hook) : [];
  } catch (error) {
    if (failurePolicy === 'Ignore') return skip((error as Error).message);
    throw internal(`failed calling webhook "${name}"`, error, { webhook: name, isCallFailed: true });
  }
  for (const warning of [response.warnings ?? []].flat()) request.warn(String(warning));
  if (response.allowed !== true) throw webhookDenial(name, response.status);
  return { sent: review.object, patch };
}

function patchIn(
  { patch, patchType = 'JSONPatch' }: Record<string, unknown>,
  { reinvocationPolicy }: Webhook,
): unknown[] {
  if (!patch) return [];
  const operations =
    parseJsonQuietly(Buffer.from(String(patch), 'base64').toString(), 'response.patch') ?? [];
  if (patchType !== 'JSONPatch' || !Array.isArray(operations))
    throw new Error('response.patch is not a JSONPatch');
  // Only a mutating webhook has this field.
  if (!reinvocationPolicy && operations.length > 0)
    throw new Error('validating webhook may not return response.patch');
  return operations;
}

function internal(what: string, error: unknown, details: ErrorDetails): TroupeError {
  return new TroupeError(
    'INTERNAL',
    `Internal error occurred: ${what}: ${(error as Error).message.slice(0, 1_024)}`,
    { details },
  );
}
