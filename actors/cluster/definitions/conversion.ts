// Converts custom resources between versions with the webhook of their CustomResourceDefinition.
import type { ConversionWebhook } from '../../../schemas/custom/definition.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { REVIEW_VERSIONS } from '../../../schemas/extension/client-config.ts';
import { causesText, Findings } from '../../../schemas/findings.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { checkAnnotations, checkLabels } from '../../../schemas/metadata-rules.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { decodeObject } from '../../../schemas/validate.ts';
import { type ExtensionCaller, sendReview, simulatedBackendReason } from '../../admission/webhooks/call.ts';

interface ConversionResponse {
  readonly result?: { readonly status?: string; readonly message?: string };
  readonly convertedObjects?: readonly KubeObject[];
}

/** Shorter than a client's timeout per attempt, so that a failed read reports the webhook as the cause. */
const TIMEOUT_SECONDS = 4;

/** Adds conversion by webhook to one version of a custom kind. */
export function withConversion(
  kind: Kind,
  webhook: ConversionWebhook | undefined,
  caller: ExtensionCaller,
): Kind {
  if (!webhook) return kind;
  const { apiVersion } = kind;
  return {
    ...kind,
    convert: (object) => object,
    async convertAll(objects) {
      const others = objects.filter((object) => object.apiVersion !== apiVersion);
      if (others.length === 0 || simulatedBackendReason(webhook.clientConfig, caller))
        return objects.map((object) => ({ ...object, apiVersion }));
      try {
        const results = await convert(others, kind, webhook, caller);
        return objects.map((object) => (object.apiVersion === apiVersion ? object : results.shift()!));
      } catch (error) {
        const reason = (error as Error).message.slice(0, 1_024);
        throw new TroupeError(
          'INTERNAL',
          `conversion webhook for ${others[0]!.apiVersion}, Kind=${kind.kind} failed: ${reason}`,
        );
      }
    },
  };
}

async function convert(
  objects: KubeObject[],
  kind: Kind,
  webhook: ConversionWebhook,
  caller: ExtensionCaller,
): Promise<KubeObject[]> {
  const version = webhook.conversionReviewVersions.find((one) => REVIEW_VERSIONS.includes(one));
  const request = { desiredAPIVersion: kind.apiVersion, objects };
  const review = { apiVersion: `apiextensions.k8s.io/${version}`, kind: 'ConversionReview', request };
  const { result, convertedObjects } = await sendReview<ConversionResponse>(
    webhook.clientConfig,
    review,
    TIMEOUT_SECONDS,
    caller,
  );
  if (result?.status !== 'Success')
    throw new Error(result?.message || 'response.result.status is not "Success"');
  if (convertedObjects?.length !== objects.length)
    throw new Error(`returned ${convertedObjects?.length ?? 0} objects, expected ${objects.length}`);
  return objects.map((object, index) => validateConverted(convertedObjects[index], object, kind));
}

/** Validates a converted object. In the metadata, a webhook may change only labels and annotations. */
function validateConverted(result: KubeObject | undefined, { metadata }: KubeObject, kind: Kind): KubeObject {
  if (result?.apiVersion !== kind.apiVersion || result.kind !== kind.kind)
    throw new Error(`returned an object that is not ${kind.apiVersion}, Kind=${kind.kind}`);
  const { object } = orThrow(decodeObject(result, { strict: false, kind }));
  for (const field of ['name', 'namespace', 'uid'] as const) {
    if (object.metadata[field] !== metadata[field]) throw new Error(`must have the same ${field}`);
  }
  const { labels, annotations } = object.metadata;
  const findings = new Findings();
  checkLabels(labels, 'metadata.labels', findings);
  checkAnnotations(annotations, 'metadata.annotations', findings);
  if (!findings.clean) throw new Error(causesText(findings.causes));
  const { labels: _labels, annotations: _annotations, ...fixed } = metadata;
  return {
    ...object,
    metadata: { ...fixed, ...(labels && { labels }), ...(annotations && { annotations }) },
  };
}
