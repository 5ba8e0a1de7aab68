// Ensures that a container's image is present according to its pull policy, and records kubelet's Events. The container
// machine decides about retries.

import { asTroupeError } from '../../../../messaging/envelope.ts';
import { type ImageName, parseImageName } from '../../../../schemas/pod/image-name.ts';
import { goDuration } from '../../../../schemas/time.ts';
import { type Image, runtimeErrorKind } from '../../ports/runtime.ts';
import type { ContainerEvent } from '../container/run.ts';
import type { ContainerScope } from '../container/scope.ts';
import { PullProgressReporter } from './progress.ts';
import { pullCredentials } from './pull-secrets.ts';

/**
 * Defaults to Always if the tag is `latest` or missing, and otherwise to IfNotPresent. A digest without a tag is
 * immutable, so it gets IfNotPresent.
 */
export function pullPolicyOf(name: ImageName, policy: string | undefined): string {
  if (policy) return policy;
  const tag = name.tag ?? (name.digest === undefined ? 'latest' : '');
  return tag === 'latest' ? 'Always' : 'IfNotPresent';
}

/** Resolves to undefined if the container stopped waiting for the image. */
export async function ensureImage(scope: ContainerScope): Promise<ContainerEvent | undefined> {
  const signal = scope.beginPull();
  const { container, recordEvent } = scope;
  const image = container.image ?? '';
  const name = parseImageName(image);
  if ('problem' in name) return invalidImageName(scope, image, name.problem);
  const policy = pullPolicyOf(name, container.imagePullPolicy);
  let present: Image | undefined;
  try {
    present = await inspectImage(scope);
  } catch (error) {
    return signal.aborted ? undefined : inspectFailed(scope, image, error);
  }
  if (signal.aborted) return undefined;
  if (present && policy !== 'Always') {
    recordEvent('Normal', 'Pulled', `Container image "${image}" already present on machine`);
    return ready(scope, present.id);
  }
  if (policy === 'Never') return neverPulled(scope, image);
  const pulling = pull(scope, image, name, signal);
  return policy === 'Always' ? pulling : Promise.race([pulling, imageAppears(scope, signal)]);
}

/** Ends a back-off when the image is present, unless the pull policy demands a pull. */
export async function awaitImage(scope: ContainerScope): Promise<ContainerEvent | undefined> {
  const signal = scope.beginPull();
  const { image = '', imagePullPolicy } = scope.container;
  const name = parseImageName(image);
  if ('problem' in name || pullPolicyOf(name, imagePullPolicy) === 'Always') return undefined;
  return imageAppears(scope, signal);
}

/** An import, another pod's pull or another program can bring the image. Resolves to undefined after an abort. */
async function imageAppears(scope: ContainerScope, signal: AbortSignal): Promise<ContainerEvent | undefined> {
  // Not retry(): it waits for changes, for as long as the container waits for the image.
  while (!signal.aborted) {
    await scope.node.images.nextChange(signal);
    // The next attempt to pull reports a failure to inspect.
    const isPresent = !signal.aborted && (await inspectImage(scope).catch(() => undefined));
    if (isPresent && !signal.aborted) return { type: 'image.appeared' };
  }
  return undefined;
}

/** Returns undefined if the image is not present. */
export function inspectImage(scope: ContainerScope): Promise<Image | undefined> {
  return scope.node.runtime.call((runtime) => runtime.imageStatus(scope.container.image ?? ''));
}

async function pull(
  scope: ContainerScope,
  image: string,
  name: ImageName,
  signal: AbortSignal,
): Promise<ContainerEvent | undefined> {
  const { node, pod, recordEvent } = scope;
  recordEvent('Normal', 'Pulling', `Pulling image "${image}"`);
  const report = new PullProgressReporter(node, pod, image);
  try {
    const credentials = await pullCredentials(scope, name.repository);
    const onProgress = report.progress.bind(report);
    const { imageRef, sizeBytes, pullMs, waitedMs } = await node.images.pull({
      image,
      credentials,
      onProgress,
      signal,
    });
    signal.throwIfAborted();
    report.pulled(sizeBytes);
    const times = `in ${goDuration(pullMs)} (${goDuration(waitedMs)} including waiting)`;
    recordEvent(
      'Normal',
      'Pulled',
      `Successfully pulled image "${image}" ${times}. Image size: ${sizeBytes} bytes.`,
    );
    return ready(scope, imageRef);
  } catch (error) {
    report.failed();
    return signal.aborted ? undefined : pullFailed(scope, image, error);
  }
}

function ready({ node }: ContainerScope, imageRef: string): ContainerEvent {
  node.images.markRequested(imageRef);
  return { type: 'image.ready', imageRef };
}

function failed(scope: ContainerScope, reason: string, message: string): ContainerEvent {
  scope.recordEvent('Warning', 'Failed', `Error: ${reason}`);
  return { type: 'image.failed', reason, message };
}

function invalidImageName(scope: ContainerScope, image: string, problem: string): ContainerEvent {
  const message = `Failed to apply default image tag "${image}": couldn't parse image name "${image}": ${problem}`;
  scope.recordEvent('Warning', 'InspectFailed', message);
  return failed(scope, 'InvalidImageName', message);
}

function inspectFailed(scope: ContainerScope, image: string, error: unknown): ContainerEvent {
  const message = `Failed to inspect image "${image}": ${asTroupeError(error).message}`;
  scope.recordEvent('Warning', 'InspectFailed', message);
  return failed(scope, 'ImageInspectError', message);
}

function neverPulled(scope: ContainerScope, image: string): ContainerEvent {
  const message = `Container image "${image}" is not present with pull policy of Never`;
  scope.recordEvent('Warning', 'ErrImageNeverPull', message);
  return failed(scope, 'ErrImageNeverPull', message);
}

function pullFailed(scope: ContainerScope, image: string, error: unknown): ContainerEvent {
  const text = asTroupeError(error).message;
  scope.recordEvent('Warning', 'Failed', `Failed to pull image "${image}": ${text}`);
  // CRI puts the error reason at the start of the message.
  const [, detail] = /^RegistryUnavailable(.*)$/s.exec(text) ?? [];
  if (detail !== undefined) {
    const message = `image pull failed for ${image} because the registry is unavailable${detail}`;
    return failed(scope, 'RegistryUnavailable', message);
  }
  const needsDiskFullHint = runtimeErrorKind(error) === 'diskFull' && !/no space/i.test(text);
  return failed(scope, 'ErrImagePull', needsDiskFullHint ? `no space left on device: ${text}` : text);
}
