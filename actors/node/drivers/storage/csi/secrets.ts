// The Secrets that a volume refers to for its driver, read from the cluster for each call and kept nowhere.
import { type SecretReference, secretTexts } from '../../../../../schemas/volume/secret-references.ts';
import type { References } from '../../../ports/references.ts';
import { VolumeProblem } from '../../../ports/volumes.ts';

export class DriverSecrets {
  private references: Pick<References, 'get'> | undefined;

  readFrom(references: Pick<References, 'get'>): void {
    this.references = references;
  }

  /** The values of what a member such as `nodeStageSecretRef` names. Errors: VolumeProblem in kubelet's words. */
  async of(source: object, member: string): Promise<Readonly<Record<string, string>>> {
    const reference = (source as Readonly<Record<string, SecretReference | undefined>>)[member];
    if (!reference?.name) return {};
    const { name, namespace = 'default' } = reference;
    const secret = await this.references?.get({ plural: 'secrets', namespace, name });
    if (secret) return secretTexts(secret);
    const what = `${member[0]!.toUpperCase()}${member.slice(1)}`;
    throw new VolumeProblem(`fetching ${what} ${namespace}/${name} failed: secrets "${name}" not found`);
  }
}
