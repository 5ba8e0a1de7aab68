// Divides the specs that need only Node between the two suites. A spec is long if its file is named `*.long.spec.ts`,
// or if its title or that of an enclosing `describe` has the tag. TROUPE_SPEC_LENGTH selects `short` or `long` specs.
// Without it, both run. `npm run test:containers` also leaves out the tagged specs of its files.
const { readFileSync } = require('node:fs');

const LONG_TAG = '[long]';
const LONG_SUFFIX = '.long.spec.ts';

/** The run of long specs loads only the files for which this is true. */
function hasLongSpecs(path) {
  return path.endsWith(LONG_SUFFIX) || readFileSync(path, 'utf8').includes(LONG_TAG);
}

/** Removes the specs of the other length from a tree of `describe` blocks. Skipped specs would count as failed. */
function keepSpecs(block, length, isInsideLong) {
  block.children = block.children.filter((child) => {
    const isLong = isInsideLong || child.name.includes(LONG_TAG);
    if (child.type === 'test') return isLong === (length === 'long');
    keepSpecs(child, length, isLong);
    return child.children.length > 0;
  });
}

module.exports = { LONG_TAG, LONG_SUFFIX, hasLongSpecs, keepSpecs };
