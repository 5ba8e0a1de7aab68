// The releases of a user's kind, as 0.3.0 and 0.4.0 published them on the kind's definition.
import { latestFirst, type Releases, type StartedRelease } from '../../schemas/custom/releases.ts';

/** The releases that have started. 0.3.0 does not list itself. */
export function startedReleases({ checked, started }: Releases): readonly StartedRelease[] {
  if (started.length > 0 || !checked) return started;
  const { digest, version } = checked;
  return [{ id: digest, digest, version, handlers: {}, serial: 0, activeAt: 0 }];
}

/** The outline of the release that started last. 0.4.0 publishes only its invokes, and only until another starts. */
export function latestOutline({ checked, started }: Releases): StartedRelease['outline'] {
  const [latest] = latestFirst({ started });
  return latest && (latest.outline ?? (checked && [{ invokes: checked.invokes }]));
}
