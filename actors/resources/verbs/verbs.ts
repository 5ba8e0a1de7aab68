// The write verbs: create, apply, replace, patch and delete. Pure: from the stored record and the request, each
// computes the new object and the event for the actor's machine. Kubernetes' metadata rules are implemented here for
// all kinds: uid, generation, timestamps, finalizers and resourceVersion.

import { deleteOptionsOf, isDryRun } from '../../../messaging/verb-options.ts';
import { withDeletionCounted, withDeletionTimestamp } from '../../../schemas/deletion.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isTooDeep, MAX_DEPTH, sameJson } from '../../../schemas/json.ts';
import { hasStatusSubresource } from '../../../schemas/kind.ts';
import type { KubeObject, ObjectMeta } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { detailsOf, notFound, qualifiedName } from '../../../schemas/qualified-resource.ts';
import { lacksResourceVersion, missingResourceVersion } from '../../../schemas/update-version.ts';
import { validateUpdate } from '../../../schemas/validate.ts';
import type { ObjectWrite } from '../../machines/index.ts';
import type { Verb } from '../../runtime/index.ts';
import { subresourcesOf, type WriteSubresource } from '../definition/definition.ts';
import { checkDeleteOptions, type DeleteOptions } from './delete-options.ts';
import { applyDocument, asApplied, withLastApplied } from './merge.ts';
import { checkManager, serverSideApply } from './ownership/apply.ts';
import { isUnchanged, withManagedFields } from './ownership/managed-fields.ts';
import { checkAndTrack } from './ownership/tracking.ts';
import { asMergePatch } from './patch-types.ts';
import { checkDeletePreconditions, checkRevision, checkUid } from './preconditions.ts';
import { statusPartOf, withWrittenStatus } from './status-writes.ts';
import { type AdmissionSteps, checkLists } from './validation.ts';
import type { VerbContext } from './verb-context.ts';
import type { VerbRequest } from './verb-request.ts';

export interface VerbOutcome extends Omit<ObjectWrite, 'headers'> {
  readonly result: 'created' | 'configured' | 'unchanged';
  readonly warnings: readonly string[];
}

/**
 * The finalizer for each deletion propagation policy. It keeps the owner until its dependents are orphaned or deleted.
 * Without one, the dependents are deleted after the owner.
 */
export const PROPAGATION = { Orphan: 'orphan', Foreground: 'foregroundDeletion' } as const;

/** Fields of metadata that only Troupe writes. */
const SERVER_METADATA = [
  'uid',
  'creationTimestamp',
  'generation',
  'deletionTimestamp',
  'deletionGracePeriodSeconds',
] as const;

/**
 * Yields the object exactly once, for mutating admission, and continues with the object that it receives. In an update,
 * the schema's `prepareUpdate` first carries over or drops fields of the stored object.
 */
export function* performVerb(request: VerbRequest, context: VerbContext): AdmissionSteps<VerbOutcome> {
  const { verb, body } = request;
  checkDepth(body);
  // Before it is merged, and again afterwards. A JSON patch has its own limits.
  if (!Array.isArray(body))
    checkLists(body, context.definition.kind, context.id.name, context.current?.object);
  const { subresource } = request.options;
  const named = subresource ? subresourcesOf(context.definition).get(subresource) : undefined;
  const part = named && 'update' in named ? named : undefined;
  const isApply = verb === 'apply' && request.options.serverSide;
  const isSupported = subresource === 'status' ? verb === 'patch' || isApply : part && verb === 'patch';
  if (subresource !== undefined && !isSupported) {
    throw new TroupeError('UNSUPPORTED', `${verb} of the subresource ${JSON.stringify(subresource)}`);
  }
  if (verb === 'delete') {
    const options = checkDeleteOptions(deleteOptionsOf(body, request.options));
    yield existing(context).object;
    return remove(options, context);
  }
  if (verb === 'patch') {
    const current = existing(context);
    checkRevision(request.options.resourceVersion, context);
    const merge = asMergePatch(request, context);
    checkUid(merge.metadata?.uid, current.object);
    checkRevision(merge.metadata?.resourceVersion, context);
    if (part) {
      const changed = part.update(structuredClone(current.object), merge);
      return yield* (part.writesStatus ? updateStatus : update)(changed, request, context, part);
    }
    const patch = subresource
      ? statusPartOf({ ...merge, status: merge.status ?? {} }, context.definition.kind)
      : merge;
    const wanted = withRequestNamespace(mergePatch(current.object, patch) as KubeObject, context);
    return yield* (subresource ? updateStatus : update)(wanted, request, context);
  }
  const document = documentOf(body, context);
  checkRevision(request.options.resourceVersion, context);
  const isReplaceable = context.current && context.definition.kind.isPlaceholder?.(context.current.object);
  if (isReplaceable && verb !== 'replace' && !subresource && document.spec)
    return yield* replacePlaceholder(document, request, context);
  if (isApply) return yield* applyServerSide(document, request, context);
  if (verb === 'create' || (verb === 'apply' && !context.current))
    return yield* create(verb, document, request, context);
  const current = existing(context);
  checkUid(document.metadata.uid, current.object);
  const version = document.metadata.resourceVersion || request.options.resourceVersion;
  if (verb === 'replace' && lacksResourceVersion(context.id, version))
    throw missingResourceVersion(context.id);
  checkRevision(document.metadata.resourceVersion, context);
  if (verb === 'replace')
    return yield* update({ ...document, status: statusAfter(document, context) }, request, context);
  const own = stripServerMetadata(document);
  return yield* update(applyDocument(current.object, own, lastAppliedFor(own, context)), request, context);
}

/** A create or apply takes over nothing from a placeholder but its UID, and what `prepareUpdate` carries over. */
function* replacePlaceholder(
  document: KubeObject,
  request: VerbRequest,
  context: VerbContext,
): AdmissionSteps<VerbOutcome> {
  const own = stripServerMetadata(document);
  if (request.verb === 'create') return { ...(yield* update(own, request, context)), result: 'created' };
  if (request.options.serverSide) return yield* applyServerSide(document, request, context, true);
  return yield* update(withLastApplied(asApplied(own), lastAppliedFor(own, context)), request, context);
}

/** Server-side apply. If the manifest has a resourceVersion, it must match the object's. */
function* applyServerSide(
  document: KubeObject,
  request: VerbRequest,
  context: VerbContext,
  isReplacement = false,
): AdmissionSteps<VerbOutcome> {
  const { current, now, definition } = context;
  if (current) checkUid(document.metadata.uid, current.object);
  checkRevision(document.metadata.resourceVersion, context);
  const { fieldManager: manager = '', force = false, subresource } = request.options;
  checkManager(manager);
  const applying = { kind: definition.kind, manager, force, now, subresource };
  const live = isReplacement ? undefined : current?.object;
  const wanted = serverSideApply(live, stripServerMetadata(document), applying);
  if (subresource) return yield* updateStatus(wanted, request, context);
  return current
    ? yield* update(wanted, request, context)
    : yield* create('create', wanted, request, context);
}

/** The manifest to store in the last-applied annotation. For a Secret it has only the keys. */
function lastAppliedFor(document: KubeObject, { definition: { kind } }: VerbContext): KubeObject {
  return kind.redact?.(document) ?? document;
}

function* create(
  verb: Verb,
  document: KubeObject,
  request: VerbRequest,
  context: VerbContext,
): AdmissionSteps<VerbOutcome> {
  if (context.current) {
    // Kubernetes validates first. Only a dry run does so here, because controllers repeat their creates.
    if (isDryRun(request.options))
      yield* checkAndTrack(stripServerMetadata(document), request, { ...context, current: undefined });
    const details = detailsOf(context.id);
    throw new TroupeError('ALREADY_EXISTS', `${qualifiedName(context.id)} already exists`, { details });
  }
  // In Kubernetes only the storage checks this, and a dry run does not reach it.
  if (verb === 'create' && document.metadata.resourceVersion && !isDryRun(request.options)) {
    throw new TroupeError('BAD_REQUEST', 'resourceVersion should not be set on objects to be created');
  }
  const own = stripServerMetadata(document);
  const wanted = verb === 'apply' ? withLastApplied(asApplied(own), lastAppliedFor(own, context)) : own;
  const { object, warnings } = yield* checkAndTrack(wanted, request, context);
  if ((object.metadata.namespace ?? '') !== context.id.namespace) {
    throw new TroupeError('BAD_REQUEST', 'an empty namespace may not be set during creation');
  }
  if (object.metadata.name !== context.id.name) {
    throw new TroupeError('BAD_REQUEST', 'admission cannot change the name of an object');
  }
  const metadata: ObjectMeta = {
    ...object.metadata,
    uid: context.uid,
    creationTimestamp: context.now,
    generation: 1,
  };
  const fresh = { ...object, metadata, status: statusAfter(object, context) };
  return { object: fresh, event: 'object.created', result: 'created', warnings };
}

function* update(
  wanted: KubeObject,
  request: VerbRequest,
  context: VerbContext,
  subresource?: WriteSubresource,
): AdmissionSteps<VerbOutcome> {
  const before = existing(context).object;
  const { kind } = context.definition;
  const kept = keepServerMetadata(wanted, before);
  const prepared = subresource ? kept : (kind.prepareUpdate?.(before, kept) ?? kept);
  if (prepared.kind !== before.kind || prepared.apiVersion !== before.apiVersion) {
    throw new TroupeError('BAD_REQUEST', 'the kind and apiVersion of an object cannot be changed');
  }
  const checked = yield* checkAndTrack(prepared, request, context);
  const object = {
    ...checked.object,
    metadata: keepServerMetadata(checked.object, before).metadata,
    status: statusAfter(checked.object, context),
  };
  for (const field of ['name', 'namespace'] as const) {
    const value = object.metadata[field];
    if (value === before.metadata[field]) continue;
    throw new TroupeError('INVALID', `metadata.${field}: Invalid value: "${value}": field is immutable`);
  }
  const { warnings } = checked;
  if (isUnchanged(before, object)) return { object: before, event: undefined, result: 'unchanged', warnings };
  if (subresource?.validate) subresource.validate(before, object);
  else orThrow(validateUpdate(before, object, kind));
  const specChanged = !sameJson(withoutMeta(object), withoutMeta(before));
  const generation = (before.metadata.generation ?? 1) + (specChanged ? 1 : 0);
  const stored = { ...object, metadata: { ...object.metadata, generation } };
  return { object: stored, event: 'object.changed', result: 'configured', warnings };
}

function* updateStatus(
  wanted: KubeObject,
  request: VerbRequest,
  context: VerbContext,
): AdmissionSteps<VerbOutcome> {
  const { definition } = context;
  const before = existing(context).object;
  if (!hasStatusSubresource(definition.kind)) {
    throw new TroupeError('UNSUPPORTED', `the kind ${definition.kind.kind} has no status subresource`);
  }
  const { object: checked, warnings } = yield* checkAndTrack(wanted, request, context);
  const object = withManagedFields(
    withWrittenStatus(before, checked, definition.kind),
    checked.metadata.managedFields,
  );
  orThrow(validateUpdate(before, object, definition.kind));
  return isUnchanged(before, object)
    ? { object: before, event: undefined, result: 'unchanged', warnings }
    : { object, event: 'object.statusChanged', result: 'configured', warnings };
}

function remove(options: DeleteOptions, context: VerbContext): VerbOutcome {
  const { object } = existing(context);
  checkDeletePreconditions(options.preconditions ?? {}, object, context);
  const { definition, rules } = context;
  const hasGracePeriod = definition.kind.hasGracePeriod || rules.hasGracePeriod;
  let terminating = withDeletionTimestamp(
    withPropagation(object, options.propagationPolicy),
    hasGracePeriod ? (options.gracePeriodSeconds ?? undefined) : 0,
    context.nowMs,
  );
  if (rules.countsDeletion) terminating = withDeletionCounted(object, terminating);
  const event = terminating === object ? undefined : 'object.deleted';
  return { object: terminating, event, result: event ? 'configured' : 'unchanged', warnings: [] };
}

/** Adds the finalizer of the propagation policy. The policy cannot change after the first delete. */
function withPropagation(object: KubeObject, policy: DeleteOptions['propagationPolicy']): KubeObject {
  if (!policy || policy === 'Background' || object.metadata.deletionTimestamp !== undefined) return object;
  const { finalizers = [] } = object.metadata;
  return {
    ...object,
    metadata: { ...object.metadata, finalizers: [...new Set([...finalizers, PROPAGATION[policy]])] },
  };
}

function existing(context: VerbContext): { object: KubeObject; revision: number } {
  if (context.current) return context.current;
  throw notFound(context.id);
}

/** Rejects deeply nested documents, which bounds recursion over them. */
export function checkDepth(body: unknown): void {
  if (!isTooDeep(body)) return;
  throw new TroupeError('BAD_REQUEST', `the object is nested more than ${MAX_DEPTH} levels deep`);
}

function documentOf(body: unknown, context: VerbContext): KubeObject {
  if (typeof body !== 'object' || body === null || Array.isArray(body)) {
    throw new TroupeError('BAD_REQUEST', 'the body of the request must be an object');
  }
  const { id, definition } = context;
  const given = body as Partial<KubeObject>;
  if (given.kind !== undefined && given.kind !== definition.kind.kind) {
    const text = `the kind of the object (${given.kind}) does not match the request (${definition.kind.kind})`;
    throw new TroupeError('BAD_REQUEST', text);
  }
  const metadata = { ...(given.metadata ?? {}), name: given.metadata?.name ?? id.name } as ObjectMeta;
  if (!definition.kind.namespaced) delete metadata.namespace;
  else if ((metadata.namespace ?? '') === '') metadata.namespace = id.namespace;
  if (metadata.name !== id.name) {
    const message = `the name of the object (${metadata.name}) does not match the name of the request (${id.name})`;
    throw new TroupeError('BAD_REQUEST', message);
  }
  if ((metadata.namespace ?? '') !== id.namespace) {
    const own = metadata.namespace ?? '';
    const text = `the namespace of the object (${own}) does not match the namespace of the request`;
    throw new TroupeError('BAD_REQUEST', `${text} (${id.namespace})`);
  }
  return { ...given, metadata } as KubeObject;
}

/** As in Kubernetes, a patch that empties or removes the namespace leaves it as it is. */
function withRequestNamespace(object: KubeObject, { id: { namespace } }: VerbContext): KubeObject {
  if (namespace === '' || (object.metadata?.namespace ?? '') !== '') return object;
  return { ...object, metadata: { ...object.metadata, namespace } };
}

function stripServerMetadata(object: KubeObject): KubeObject {
  // Not `delete`, which makes every later use of an object slow.
  const {
    uid: _uid,
    creationTimestamp: _created,
    generation: _generation,
    deletionTimestamp: _deleted,
    deletionGracePeriodSeconds: _grace,
    resourceVersion: _version,
    ...metadata
  } = object.metadata ?? {};
  return { ...object, metadata };
}

function keepServerMetadata(object: KubeObject, before: KubeObject): KubeObject {
  const kept = stripServerMetadata(object);
  for (const field of SERVER_METADATA) {
    if (before.metadata[field] !== undefined)
      (kept.metadata as unknown as Record<string, unknown>)[field] = before.metadata[field];
  }
  return kept;
}

/** A write to the object keeps its status, unless the kind has no status subresource. */
function statusAfter({ status }: KubeObject, { definition, current }: VerbContext): KubeObject['status'] {
  const isKept = definition.kind.status === 'inline' || (!current && definition.kind.createsWithStatus);
  return isKept ? status : current?.object.status;
}

function withoutMeta(object: KubeObject): unknown {
  return { ...object, metadata: undefined };
}
