// Builds the image of the package that runs this command, unless the engine has it.
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { logWarnings, type Progress } from '../../daemon/reporting.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { filesIn, type OwnPackage, ownPackage } from '../init/own-package.ts';
import { buildContext, installedModules, type Modules } from './build-context.ts';
import { type Engine, eachLine } from './engine.ts';

/** Two builds of a clone have the same version, so the tag also depends on these. */
const HASHED_PATHS = ['Dockerfile', 'package.json', 'setup/entrypoint.sh', 'dist/bin'];
/** The start of a step in the output of BuildKit, of Docker's older builder and of Podman. */
const BUILD_STEP = /^(?:#\d+ \[(?:\S+ +)?(\d+\/\d+)\]|(?:\[\d+\/\d+\] )?step (\d+\/\d+) ?:) (.{1,36})/i;
/** BuildKit asks the registry for the base images before its first step. */
const BASE_LOOKUP = /^#\d+ \[internal\] load metadata for /;
const SHOWN_LINES = 15;
const STALLED_MS = 30_000;
const NEEDS = "The build needs the base images of the Dockerfile, and access to Debian's packages.";

interface BuildOptions {
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

/** With `localhost`, no engine looks for the image in a public registry. */
function imageName({ root, version }: OwnPackage, modules: Modules): string {
  const hash = createHash('sha256');
  for (const path of HASHED_PATHS.flatMap((one) => filesIn(root, one)))
    hash.update(path).update(readFileSync(join(root, path)));
  for (const directory of modules.paths.keys()) hash.update(readFileSync(join(directory, 'package.json')));
  return `localhost/troupe:${version.replaceAll('+', '-')}-${hash.digest('hex').slice(0, 12)}`;
}

/** Resolves to the image's name. Errors: `SETUP`, with the end of the build's output. */
export async function ensureImage(
  engine: Engine,
  options: BuildOptions,
  own = ownPackage(),
): Promise<string> {
  const modules = installedModules(own.root);
  const image = imageName(own, modules);
  if (await engine.inspect('image', image)) return image;
  options.progress.log(`building the image ${image}, once for this version; it can take a few minutes`);
  await build(engine, image, await buildContext(own.root, modules), options);
  return image;
}

async function build(engine: Engine, image: string, context: Buffer, options: BuildOptions): Promise<void> {
  const { clock, progress, signal } = options;
  let activity = 'building the image';
  let lastLines: string[] = [];
  const step = progress.step(activity);
  const awaitOutput = () =>
    clock.after(STALLED_MS, () => {
      const found = `no output for ${STALLED_MS / 1_000} s while ${activity}`;
      logWarnings(progress, [[found, ...lastLines.map((line) => `  ${line}`), NEEDS].join('\n')]);
    });
  let stall = awaitOutput();
  const read = eachLine((line) => {
    stall.cancel();
    stall = awaitOutput();
    // The URL of a proxy can have a password.
    if (line.trim()) lastLines = [...lastLines, line.replace(/(?<=:\/\/)[^\s/]*@/g, '')].slice(-SHOWN_LINES);
    const [, ofBuildKit, number = ofBuildKit, instruction] = BUILD_STEP.exec(line) ?? [];
    if (instruction) activity = `building the image, step ${number}: ${instruction.trim()}`;
    else if (BASE_LOOKUP.test(line)) activity = 'building the image, looking up its base images';
    step.update(activity);
  });
  let isBuilt = false;
  try {
    const streams = { input: Readable.from([context]), stdout: read, stderr: read, signal };
    isBuilt = (await engine.stream(['build', '--force-rm', '--tag', image, '-'], streams)) === 0;
  } finally {
    stall.cancel();
    step.done(isBuilt ? 'built the image' : undefined);
  }
  if (!isBuilt)
    throw new TroupeError('SETUP', ['the image could not be built:', ...lastLines, NEEDS].join('\n'));
}
