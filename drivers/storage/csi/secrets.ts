// Reads the Secrets that a volume references for its CSI driver. They are fetched for each call and never cached.

import type { References } from '../../../actors/node/ports/references.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { type SecretReference, secretTexts } from '../../../schemas/volume/secret-references.ts';

export class DriverSecrets {
  private references: Pick<References, 'get'> | undefined;

  readFrom(references: Pick<References, 'get'>): void {
    this.references = references;
  }

  /**
   * Returns the data of the Secret named by a field such as `nodeStageSecretRef`. Errors: VolumeProblem with the
   * kubelet's message.
   */
  async read(source: object, member: string): Promise<Readonly<Record<string, string>>> {
    const reference = (source as Readonly<Record<string, SecretReference | undefined>>)[member];
    if (!reference?.name) return {};
    const { name, namespace = 'default' } = reference;
    const secret = await this.references?.get({ plural: 'secrets', namespace, name });
    if (secret) return secretTexts(secret);
    const what = `${member[0]!.toUpperCase()}${member.slice(1)}`;
    throw new VolumeProblem(`fetching ${what} ${namespace}/${name} failed: secrets "${name}" not found`);
  }
}
