// Builds the image of the package that runs this command, unless the engine has it.
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Progress } from '../../daemon/reporting.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { filesIn, type OwnPackage, ownPackage } from '../init/own-package.ts';
import { type Engine, eachLine } from './engine.ts';

/** Two builds of a clone have the same version, so the tag also depends on these. */
const HASHED_PATHS = ['Dockerfile', 'package.json', 'setup/entrypoint.sh', 'dist/bin'];
/** The start of a step in the output of BuildKit, of Docker's older builder and of Podman. */
const BUILD_STEP = /^(?:#\d+ \[(?:\S+ +)?(\d+\/\d+)\]|(?:\[\d+\/\d+\] )?step (\d+\/\d+) ?:) (.{1,36})/i;
const SHOWN_LINES = 15;

/** With `localhost`, no engine looks for the image in a public registry. */
function imageName({ root, version }: OwnPackage): string {
  const hash = createHash('sha256');
  for (const path of HASHED_PATHS.flatMap((one) => filesIn(root, one)))
    hash.update(path).update(readFileSync(join(root, path)));
  return `localhost/troupe:${version.replaceAll('+', '-')}-${hash.digest('hex').slice(0, 12)}`;
}

/** Resolves to the image's name. Errors: `SETUP`, with the end of the build's output. */
export async function ensureImage(engine: Engine, progress: Progress, signal: AbortSignal): Promise<string> {
  const own = ownPackage();
  const image = imageName(own);
  if (await engine.inspect('image', image)) return image;
  progress.log(`building the image ${image}, once for this version; it can take a few minutes`);
  const step = progress.step('building the image');
  let lastLines: string[] = [];
  const read = eachLine((line) => {
    lastLines = [...lastLines, line].slice(-SHOWN_LINES);
    const [, ofBuildKit, number = ofBuildKit, instruction] = BUILD_STEP.exec(line) ?? [];
    if (instruction) step.update(`building the image, step ${number}: ${instruction.trim()}`);
  });
  let isBuilt = false;
  try {
    const args = ['build', '--force-rm', '--tag', image, own.root];
    isBuilt = (await engine.stream(args, { stdout: read, stderr: read, signal })) === 0;
  } finally {
    step.done(isBuilt ? 'built the image' : undefined);
  }
  if (isBuilt) return image;
  const needs = 'The build needs the base images of the Dockerfile, and access to its package registries.';
  throw new TroupeError('SETUP', ['the image could not be built:', ...lastLines, needs].join('\n'));
}
