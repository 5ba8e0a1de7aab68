// The entry point for tests on real machines.
import { TroupeError } from '../../../schemas/errors.ts';
import { checkArgument } from '../../../schemas/options.ts';
import { LAB_OPTIONS } from './options.ts';
import type { LabOptions, StartedLab } from './types.ts';

const THROUGH_DOCKER =
  "run the test in Troupe's image with docker run --privileged: see docs/guides/lab.md#run-it-in-docker";

/**
 * Starts a temporary lab of real machines, and resolves when the manifests have settled. The lab is removed by `stop`,
 * which rejects unless the test has passed, or when this process ends. It needs Linux and root.
 *
 * Errors: `BAD_REQUEST` for an option or an archive, those of the API for a manifest, `SETUP`, `TIMEOUT`, and a
 * `TestError` if the manifests do not settle.
 *
 * @example
 * await using lab = await startLab({ images: ['db.tar'], manifests: 'app/' });
 * const db = connect(await lab.forward('service/db'));
 * const writes = lab.writes({ add: (n) => db.insert(n), read: () => db.all() });
 * await writes.acknowledged(100);
 * await lab.run({ type: 'node-kill', count: 'all', duration: '1s' });
 * await writes.check();
 */
export async function startLab(options: LabOptions = {}): Promise<StartedLab> {
  checkArgument(LAB_OPTIONS, options, 'options');
  if (process.platform !== 'linux')
    throw new TroupeError('SETUP', `startLab needs Linux. On this system, ${THROUGH_DOCKER}`);
  if (process.getuid?.() !== 0)
    throw new TroupeError('SETUP', `startLab needs root. Use sudo, or ${THROUGH_DOCKER}`);
  // A test that only simulates does not load the code of machines and reports.
  const { setUpLab } = await import('./setup.ts');
  return setUpLab(options);
}
