// The projections of one app: their start, their metrics and their end.
import { type ActorDefinition, projectionId, readRefusals } from '../../actors/resources/index.ts';
import { objectBucket, succeedsWithin } from '../../actors/runtime/index.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { detached } from '../../messaging/system/detached.ts';
import { type Family, family, type Sample } from '../../messaging/telemetry/metrics.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { checkArgument, ofType } from '../../schemas/options.ts';
import { Projection, type ProjectionParts } from './projection.ts';
import { type ApplyChanges, PROJECTION_OPTIONS, type ProjectionOptions } from './types.ts';

const METRICS_MS = 2_000;

type Labels = Readonly<Record<'kind' | 'projection', string>>;

export interface ProjectionsOptions
  extends Pick<ProjectionParts, 'world' | 'cluster' | 'inTime' | 'isInMemory'> {
  /** The ID of the connection's limited credential, if it has one. */
  readonly credential: string | undefined;
}

export class Projections {
  readonly #options: ProjectionsOptions;
  readonly #open = new Map<string, { readonly labels: Labels; readonly projection: Projection }>();
  #objects: Bucket | undefined;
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
    const { world, cluster, inTime, isInMemory, credential } = this.#options;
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
      isInMemory,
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
    const refused: Sample[] = [];
    const setAside: Sample[] = [];
    const reads = [...this.#open.values()].map(async ({ labels, projection }) => {
      samples.push({ labels, value: (await projection.status()).lagMs / 1_000 });
      this.#objects ??= await objectBucket(this.#options, { create: false });
      const { items } = await readRefusals(this.#objects, labels.kind);
      const all = items.filter((one) => one.projection === labels.projection);
      const awaited = all.filter(({ setAsideAt }) => setAsideAt === undefined).length;
      refused.push({ labels, value: awaited });
      setAside.push({ labels, value: all.length - awaited });
    });
    await succeedsWithin(this.#options.world.clock, METRICS_MS, Promise.allSettled(reads));
    const help = 'How long the oldest change has waited for a projection.';
    return [
      family('gauge', 'projection_lag_seconds', help, [...samples]),
      family('gauge', 'projection_refused_actors', 'Actors that a projection refuses.', [...refused]),
      family('gauge', 'projection_set_aside_actors', 'Refused actors that are set aside.', [...setAside]),
    ];
  }

  /** Undefined if there is nothing to wait for. */
  close(): Promise<unknown> | undefined {
    this.#isClosed = true;
    const closing = [...this.#open.values()].map(({ projection }) => projection.close());
    return closing.length > 0 ? Promise.all(closing) : undefined;
  }
}
