// Decodes the requests that an agent receives. This is the only agent file that runs codecs. An invalid request throws
// BAD_REQUEST.

import type * as t from 'io-ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import {
  AttachRequest,
  ExecRequest,
  ImportRequest,
  LogsRequest,
  Offer,
  PortForwardRequest,
  Run,
  Stop,
} from '../../../../schemas/protocols/node.ts';
import { CheckRepository, RemoveSnapshot, TakeSnapshot } from '../../../../schemas/protocols/snapshot.ts';
import { Expand, Measure, Provision, Unprovision } from '../../../../schemas/protocols/volume.ts';
import { type Automount, addAutomount } from '../../../access/service-account/automount.ts';
import { isUid } from '../pod/checkpoint.ts';

function read<A>(codec: t.Type<A, unknown, unknown>, value: unknown): A {
  // These codecs convert nothing, so `decode` is only needed to name the invalid field.
  if (codec.is(value)) return value;
  const result = codec.decode(value);
  if (result._tag === 'Right') return result.right;
  const path = result.left[0]?.context
    .map(({ key }) => key)
    .filter(Boolean)
    .join('.');
  throw new TroupeError('BAD_REQUEST', `the message is not a ${codec.name}: invalid field "${path}"`);
}

function checkUid(uid: unknown): void {
  if (!isUid(uid)) throw new TroupeError('BAD_REQUEST', 'metadata.uid: must be a UUID');
}

export function readOffer(value: unknown): Offer {
  const offer = read(Offer, value);
  checkUid(offer.uid);
  return offer;
}

export function readStop(value: unknown): Stop {
  const stop = read(Stop, value);
  checkUid(stop.uid);
  return stop;
}

export const readExec = (value: unknown): ExecRequest => read(ExecRequest, value);
export const readAttach = (value: unknown): AttachRequest => read(AttachRequest, value);

export function readImport(value: unknown): ImportRequest {
  return read(ImportRequest, value);
}

export function readPortForward(value: unknown): PortForwardRequest {
  const request = read(PortForwardRequest, value);
  const { port } = request;
  if (Number.isInteger(port) && port >= 1 && port <= 65_535) return request;
  throw new TroupeError(
    'BAD_REQUEST',
    `port: Invalid value: ${port}: must be between 1 and 65535, inclusive`,
  );
}

export const readProvision = (value: unknown): Provision => read(Provision, value);
export const readUnprovision = (value: unknown): Unprovision => read(Unprovision, value);
export const readExpand = (value: unknown): Expand => read(Expand, value);
export const readSnapshot = (value: unknown): TakeSnapshot => read(TakeSnapshot, value);
export const readUnsnapshot = (value: unknown): RemoveSnapshot => read(RemoveSnapshot, value);
export const readCheck = (value: unknown): CheckRepository => read(CheckRepository, value);
export const readMeasure = (value: unknown): Measure => read(Measure, value);
export const readLogs = (value: unknown): LogsRequest => read(LogsRequest, value);

/** The API has already validated the pod. This only checks the fields that the agent builds paths from. */
export function readRun(
  value: unknown,
  mountsTokens = false,
): { pod: Pod } & Pick<Run, 'fence' | 'policyRevision' | 'origin'> {
  const run = read(Run, value);
  const pod = run.pod as Pod;
  checkUid(pod.metadata?.uid);
  for (const name of [pod.metadata.name, pod.metadata.namespace ?? 'default']) {
    if (typeof name !== 'string' || !/^[a-z0-9][a-z0-9.-]*$/.test(name)) {
      throw new TroupeError('BAD_REQUEST', 'metadata.name: must be a DNS name');
    }
  }
  const containers = allContainersOf(pod.spec);
  if (containers.length === 0 || !containers.every(({ name }) => /^[a-z0-9-]+$/.test(name))) {
    throw new TroupeError('BAD_REQUEST', 'spec.containers: must list containers whose names are DNS labels');
  }
  if (mountsTokens && run.automount) addAutomount(pod.spec!, run.automount as unknown as Automount);
  return { pod, fence: run.fence, policyRevision: run.policyRevision, origin: run.origin };
}
