// Validates requests to the built-in provisioners, with error messages for users. Pure.
import { TroupeError } from '../../../schemas/errors.ts';
import type { Provision } from '../../../schemas/protocols/volume.ts';
import { LOCAL_PATH, LOOP } from './storage.ts';
import { VolumeProblem } from './volumes.ts';

/** The standard CSI name of the parameter, and its short form. */
const FS_TYPE = ['csi.storage.k8s.io/fstype', 'fsType'];
const FILE_SYSTEMS = ['ext4', 'xfs'];
const PARAMETERS: Readonly<Record<string, readonly string[]>> = { [LOCAL_PATH]: [], [LOOP]: FS_TYPE };
const MULTI_NODE_MODES = ['ReadOnlyMany', 'ReadWriteMany'];

/** Throws INVALID if the provisioner does not support the request. */
export function checkProvisionRequest(request: Provision): void {
  const { provisioner, parameters, volumeMode, accessModes, sizeBytes, mountOptions = [] } = request;
  if (request.from && provisioner !== LOCAL_PATH)
    throw invalid(`dataSource: ${provisioner} provisions only empty volumes`);
  if (request.from && 'volumeHandle' in request.from)
    throw invalid(`dataSource: ${provisioner} cannot clone a volume`);
  const known = PARAMETERS[provisioner] ?? [];
  const unknownParameter = Object.keys(parameters).find((name) => !known.includes(name));
  if (unknownParameter !== undefined)
    throw invalid(`parameters.${unknownParameter}: ${provisioner} has no such parameter`);
  const fsType = fileSystemOf(parameters);
  if (!FILE_SYSTEMS.includes(fsType)) {
    const supported = FILE_SYSTEMS.map((one) => `"${one}"`).join(', ');
    throw invalid(`parameters.fsType: Unsupported value: "${fsType}": supported values: ${supported}`);
  }
  if (volumeMode === 'Block' && provisioner === LOCAL_PATH) {
    throw invalid(
      `volumeMode: Unsupported value: "Block": ${LOCAL_PATH} provisions directories; use ${LOOP}`,
    );
  }
  if (mountOptions.length > 0 && provisioner === LOCAL_PATH) {
    const detail = `StorageClass has mount options [${mountOptions.join(' ')}]`;
    throw invalid(`Mount options are not supported by the provisioner but ${detail}`);
  }
  const multiNodeMode = accessModes.find((mode) => MULTI_NODE_MODES.includes(mode));
  if (multiNodeMode !== undefined) {
    throw invalid(`accessModes: Unsupported value: "${multiNodeMode}": the volume is local to one node`);
  }
  if (!Number.isSafeInteger(sizeBytes) || sizeBytes <= 0)
    throw invalid('sizeBytes: must be greater than zero');
}

/** The filesystem that the StorageClass requests. Default: ext4. */
export function fileSystemOf(parameters: Provision['parameters']): string {
  return FS_TYPE.map((name) => parameters[name]).find(Boolean) ?? FILE_SYSTEMS[0]!;
}

function invalid(message: string): TroupeError {
  return new TroupeError('INVALID', message);
}

export function unknownProvisioner(provisioner: string): TroupeError {
  return new TroupeError('UNSERVED', `this node has no provisioner "${provisioner}"`);
}

/** Uses kubelet's message. */
export function unknownDriver(name: string): VolumeProblem {
  return new VolumeProblem(`driver name ${name} not found in the list of registered CSI drivers`);
}

/** Uses kubelet's message. */
export function mountOptionsUnsupported(): VolumeProblem {
  return new VolumeProblem('Mount options are not supported for this volume type');
}

export function missingPath(path: string): VolumeProblem {
  return new VolumeProblem(`path "${path}" does not exist`);
}
