// Collects the licenses and copyright notices of bundled packages, and refuses a package whose license is incomplete.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const COPYRIGHT = /Copyright (\([cC]\)|©|\d{4}|[A-Z])/;
const PERMISSION = /Permission to use, copy, modify, and(\/or)? distribute/;
const DISCLAIMER = /PROVIDED.{1,60}AS IS/;

/** The licenses that may be bundled, and what the text of each must contain. */
const REQUIRED = {
  '0BSD': [PERMISSION, DISCLAIMER],
  'Apache-2.0': [/Grant of Copyright License.*END OF TERMS AND CONDITIONS/],
  'BSD-3-Clause': [COPYRIGHT, /Redistributions in binary form must reproduce/, DISCLAIMER],
  ISC: [COPYRIGHT, PERMISSION, DISCLAIMER],
  MIT: [COPYRIGHT, /Permission is hereby granted, free of charge/, DISCLAIMER],
  Unlicense: [/released into the public domain/, DISCLAIMER],
};

/** A block comment that starts a line, or a run of line comments. */
const COMMENT = /^[ \t]*\/\*[\s\S]*?\*\/|(^[ \t]*\/\/.*\r?\n)+/gm;

/** The folder of the package that a bundled file belongs to. Undefined for Troupe's own files. */
export const folderOf = (file) => /^[^:]*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0];

/** The text of LICENSES.txt for a bundle of these files. Each notice stands once, below the packages that have it. */
export function licenses(root, files) {
  const sorted = [...new Set(files)].filter(folderOf).sort();
  const packagesByNotice = new Map();
  for (const folder of new Set(sorted.map(folderOf))) {
    const { title, notices } = noticesOf(
      root,
      folder,
      sorted.filter((file) => folderOf(file) === folder),
    );
    for (const notice of notices)
      packagesByNotice.set(notice, `${packagesByNotice.get(notice) ?? ''}${title}\n`);
  }
  return [...packagesByNotice].map(([notice, packages]) => `${packages}\n${notice}\n`).join('\n\n');
}

/** A package's license files, and the copyright comments that bundling removes from its code. */
function noticesOf(root, folder, bundled) {
  const read = (...path) => readFileSync(join(root, ...path), 'utf8');
  const { name, version, license } = JSON.parse(read(folder, 'package.json'));
  const title = `${name} ${version} (${license})`;
  const files = readdirSync(join(root, folder)).filter((file) =>
    /^(licen[cs]e|notice|copy(right|ing))/i.test(file),
  );
  const comments = bundled
    .flatMap((file) => read(file).match(COMMENT) ?? [])
    .filter((text) => COPYRIGHT.test(text));
  const notices = new Set(
    [...files.map((file) => read(folder, file)), ...comments].map((text) => text.trimEnd()),
  );
  const words = [...notices].join(' ').replace(/(\s|\/\/|\*)+/g, ' ');
  for (const id of String(license).replace(/[()]/g, '').split(' AND ')) {
    if (!Object.hasOwn(REQUIRED, id))
      throw new Error(`cannot bundle ${title}: setup/bundle-licenses.mjs does not list this license`);
    const missing = REQUIRED[id].find((pattern) => !pattern.test(words));
    if (!missing) continue;
    // The text of this license names no holder, so Troupe's own copy completes a notice that only refers to it.
    if (id === 'Apache-2.0' && COPYRIGHT.test(words)) notices.add(read('LICENSE').trimEnd());
    else throw new Error(`cannot bundle ${title}: its ${id} license is incomplete, as it lacks ${missing}`);
  }
  return { title, notices };
}
