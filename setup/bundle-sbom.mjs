// Lists the bundled packages as a CycloneDX document, because a user's lock file does not show them to a scanner.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { folderOf } from './bundle-licenses.mjs';

/** The SBOM for bundles of these files. It has no time or serial number, so the same sources give the same text. */
export function sbom(root, files) {
  const folders = [...new Set(files.map(folderOf).filter(Boolean))].sort();
  const all = folders.map((folder) => componentIn(join(root, folder)));
  // npm can install one version in several folders.
  const components = [...new Map(all.map((one) => [one.purl, one])).values()];
  const metadata = { component: componentIn(root) };
  const document = { bomFormat: 'CycloneDX', specVersion: '1.5', version: 1, metadata, components };
  return `${JSON.stringify(document, undefined, 2)}\n`;
}

function componentIn(directory) {
  const { name, version, license } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  const purl = `pkg:npm/${name.replace('@', '%40')}@${encodeURIComponent(version)}`;
  return { type: 'library', 'bom-ref': purl, name, version, purl, licenses: [{ expression: license }] };
}
