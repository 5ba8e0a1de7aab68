// The projections of one app: their start, their metrics and their end.
import type { ActorDefinition } from '../../actors/resources/index.ts';
import { succeedsWithin } from '../../actors/runtime/index.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { detached } from '../../messaging/system/detached.ts';
import { type Family, family, type Sample } from '../../messaging/telemetry/metrics.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { checkArgument, ofType } from '../../schemas/options.ts';
import { projectionId } from './position.ts';
import { Projection, type ProjectionParts } from './projection.ts';
import { type ApplyChanges, PROJECTION_OPTIONS, type ProjectionOptions } from './types.ts';

const METRICS_MS = 2_000;

export interface ProjectionsOptions extends Pick<ProjectionParts, 'world' | 'cluster' | 'inTime'> {
  /** The ID of the connection's limited credential, if it has one. */
  readonly credential: string | undefined;
}

export class Projections {
  readonly #options: ProjectionsOptions;
  readonly #open = new Map<string, { readonly labels: Sample['labels']; readonly projection: Projection }>();
  #isClosed = false;

  constructor(options: ProjectionsOptions) {
    this.#options = options;
  }

  async start(
    definition: ActorDefinition,
    options: ProjectionOptions,
    apply: ApplyChanges,
  ): Promise<Projection> {
    checkArgument(PROJECTION_OPTIONS, options, 'options');
    checkArgument(ofType('function'), apply, 'apply');
    const { world, cluster, inTime, credential } = this.#options;
    const { plural, kind } = definition.kind;
    const id = projectionId(plural, options.name);
    if (this.#isClosed) throw new TroupeError('UNAVAILABLE', 'the app is closed');
    if (credential) {
      const text = 'a projection reads the store, which a limited credential or the identity of a pod cannot';
      throw new TroupeError(
        'FORBIDDEN',
        `${text}: call it on connectApp with the administrator's credential`,
      );
    }
    if (this.#open.has(id.name))
      throw new TroupeError(
        'ALREADY_EXISTS',
        `this app has a projection "${options.name}" of ${kind} already`,
      );
    const labels = { kind: plural, projection: options.name };
    const parts: ProjectionParts = {
      ...options,
      world: { ...world, trace: world.trace.with(labels) },
      cluster,
      inTime,
      definition,
      id,
      subject: subjectsOf(cluster).projection(plural, options.name),
      apply,
      onClosed: () => void (this.#open.get(id.name)?.projection === projection && this.#open.delete(id.name)),
    };
    const projection: Projection = detached(() => new Projection(parts));
    this.#open.set(id.name, { labels, projection });
    return projection;
  }

  /** A projection whose status cannot be read in time has no sample. */
  async families(): Promise<Family[]> {
    if (this.#open.size === 0) return [];
    const samples: Sample[] = [];
    const reads = [...this.#open.values()].map(async ({ labels, projection }) => {
      samples.push({ labels, value: (await projection.status()).lagMs / 1_000 });
    });
    await succeedsWithin(this.#options.world.clock, METRICS_MS, Promise.allSettled(reads));
    const help = 'How long the oldest change has waited for a projection.';
    return [family('gauge', 'projection_lag_seconds', help, [...samples])];
  }

  /** Undefined if there is nothing to wait for. */
  close(): Promise<unknown> | undefined {
    this.#isClosed = true;
    const closing = [...this.#open.values()].map(({ projection }) => projection.close());
    return closing.length > 0 ? Promise.all(closing) : undefined;
  }
}
