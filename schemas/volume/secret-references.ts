// The Secrets that a PersistentVolume references for calls to its CSI driver.

import { fromBase64 } from '../base64.ts';
import type { KubeObject } from '../object.ts';

export interface SecretReference {
  readonly name?: string;
  readonly namespace?: string;
}

type Texts = Readonly<Record<string, string>>;

/** By CSI call: the field of a volume's `csi` source that refers to the Secret. */
export const SECRET_REF_FIELDS: Texts = {
  'controller-publish': 'controllerPublishSecretRef',
  'node-stage': 'nodeStageSecretRef',
  'node-publish': 'nodePublishSecretRef',
  'controller-expand': 'controllerExpandSecretRef',
  'node-expand': 'nodeExpandSecretRef',
};

/** The Secrets that a volume refers to. */
export function driverSecrets({ spec }: KubeObject): SecretReference[] {
  const { csi = {} } = (spec ?? {}) as { csi?: Readonly<Record<string, unknown>> };
  return Object.values(SECRET_REF_FIELDS).flatMap(
    (member) => (csi[member] as SecretReference | undefined) ?? [],
  );
}

/** Decodes a Secret's values into the strings that drivers receive. */
export function secretTexts({ data = {} }: KubeObject): Record<string, string> {
  const decode = (value: string) => new TextDecoder().decode(fromBase64(value));
  return Object.fromEntries(Object.entries(data as Texts).map(([key, value]) => [key, decode(value)]));
}
