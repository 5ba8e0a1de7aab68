// The images of the simulated world: which names exist, how long pulling takes and what a container made from one does.
// Names are read as a real runtime reads them. An unknown name exists and runs for ever, unless it holds `nosuch`.
import type { ContainerConfig, Image, RuntimeErrorKind } from '../../ports/runtime.ts';
import type { SimulatedProgram } from './runtime-streams.ts';

/** What a container does once started. Default: runs for ever and ends with 143 when asked to. */
export interface SimulatedRun {
  /** Ends by itself after so long. */
  readonly exitAfterMs?: number;
  /** With `exitAfterMs`. Default 0. */
  readonly exitCode?: number;
  /** With `exitAfterMs`: killed for lack of memory, exit code 137. */
  readonly isOutOfMemory?: boolean;
  /** The command cannot be run; the text is the runtime's. */
  readonly startError?: string;
  /** Only SIGKILL ends it. */
  readonly ignoresTerm?: boolean;
  /** How long it takes to end after the stop signal. Default 0. */
  readonly termMs?: number;
  /** Default 143. */
  readonly termExitCode?: number;
  /** What it has written to its own layer. Default 0. */
  readonly writableBytes?: number;
  /** Lines written to its log when it starts. */
  readonly log?: readonly string[];
  /** Files written when it starts: path in the container to content; those that are on no volume are lost. */
  readonly writes?: Readonly<Record<string, string>>;
  /** What a command run in it answers. Default: exit code 0 and no output. */
  readonly exec?: (command: readonly string[]) => SimulatedExec;
  /** What whoever attaches to it is given. Default: nothing, until it exits. */
  readonly attached?: SimulatedProgram;
  /** Who listens on its ports. */
  readonly ports?: Readonly<Record<number, SimulatedProgram>>;
  /** What it answers over the network; undefined: nobody listens there. Default: it answers well to everything. */
  readonly serve?: (question: SimulatedQuestion) => SimulatedAnswer | undefined;
}

export interface SimulatedQuestion {
  readonly way: 'http' | 'tcp' | 'grpc';
  readonly port: number;
  readonly path?: string;
  readonly scheme?: 'HTTP' | 'HTTPS';
  readonly headers?: readonly { readonly name: string; readonly value: string }[];
  readonly service?: string;
}

export interface SimulatedAnswer {
  /** Of HTTP. Default 200. */
  readonly status?: number;
  readonly body?: string;
  /** A path on the same host to go on to. */
  readonly location?: string;
  /** Of gRPC. Default `SERVING`. */
  readonly serving?: string;
  /** Longer than the asker's patience: too late. Default 0. */
  readonly takesMs?: number;
}

export interface SimulatedExec {
  readonly exitCode: number;
  readonly stdout?: string;
  readonly stderr?: string;
  /** Longer than the caller's time-out: the call fails with `timeout`. Default 0. */
  readonly takesMs?: number;
  /** With streams: does this instead, and ends with what it resolves to. */
  readonly program?: SimulatedProgram;
}

export interface SimulatedImage {
  /** Default true. */
  readonly exists?: boolean;
  /** Default 4 MiB. */
  readonly sizeBytes?: number;
  /** The user that the image runs as. Default 65532; with 0, `runAsNonRoot` keeps it from starting. */
  readonly uid?: number;
  /** Default 0. */
  readonly pullMs?: number;
  /** The error with which pulls fail; a function is called for each pull. */
  readonly pullError?: RuntimeErrorKind | (() => RuntimeErrorKind | undefined);
  /** The password required to pull the image. */
  readonly password?: string;
  /** One behaviour, or one chosen by how the container is configured. */
  readonly run?: SimulatedRun | ((config: ContainerConfig) => SimulatedRun);
}

/** Comes with the first sandbox. */
export const SANDBOX_IMAGE = 'registry.k8s.io/pause:3.6';
export const DEFAULT_SIZE_BYTES = 4 * 1024 * 1024;
/** An image's real user is unknown. Assuming root would block every pod that sets only `runAsNonRoot`. */
const IMAGE_UID = 65_532;
const PATH = /^[a-z0-9]+(?:(?:\.|_{1,2}|-+)[a-z0-9]+)*(?:\/[a-z0-9]+(?:(?:\.|_{1,2}|-+)[a-z0-9]+)*)*$/;
const DOMAIN = /^[a-zA-Z0-9.-]+(?::\d+)?$/;
const TAG = /^\w[\w.-]{0,127}$/;
const DIGEST = /^sha256:[0-9a-f]{64}$/;

/** `nginx` → `docker.io/library/nginx:latest`; undefined when it is no image's name. */
export function imageReference(name: string): string | undefined {
  const [beforeDigest = '', digest, ...more] = name.split('@');
  if (more.length > 0 || (digest !== undefined && !DIGEST.test(digest))) return undefined;
  const colon = beforeDigest.indexOf(':', beforeDigest.lastIndexOf('/') + 1);
  const untagged = colon < 0 ? beforeDigest : beforeDigest.slice(0, colon);
  const tag = colon < 0 ? 'latest' : beforeDigest.slice(colon + 1);
  if (!TAG.test(tag)) return undefined;
  const slash = untagged.indexOf('/');
  const first = slash < 0 ? '' : untagged.slice(0, slash);
  const hasDomain = /[.:]/.test(first) || first === 'localhost';
  const domain = hasDomain ? first : 'docker.io';
  const path = hasDomain ? untagged.slice(slash + 1) : slash < 0 ? `library/${untagged}` : untagged;
  if (!DOMAIN.test(domain) || !PATH.test(path)) return undefined;
  return `${domain}/${path}${digest === undefined ? `:${tag}` : `@${digest}`}`;
}

/** Describes an image that nothing else does. */
export function defaultImage(reference: string): SimulatedImage {
  return { exists: !reference.includes('nosuch') };
}

/** The registry of the simulated world together with the images one node has pulled. */
export class SimulatedImages {
  readonly #known = new Map<string, SimulatedImage>();
  /** By reference and by id. */
  readonly #pulled = new Map<string, Image>();
  readonly #describe: (reference: string) => SimulatedImage;

  constructor(images: Readonly<Record<string, SimulatedImage>>, describe = defaultImage) {
    this.#describe = describe;
    for (const [name, image] of Object.entries(images)) this.set(name, image);
  }

  /** Sets or changes what a name stands for, from the next pull or container on. */
  set(name: string, image: SimulatedImage): void {
    const reference = imageReference(name);
    if (reference === undefined) throw new Error(`${name} is not a valid image name`);
    this.#known.set(reference, image);
  }

  described(reference: string): SimulatedImage {
    return this.#known.get(reference) ?? this.#describe(reference);
  }

  /** Makes the image present; returns it. */
  add(reference: string): Image {
    const present = this.#pulled.get(reference);
    if (present !== undefined) return present;
    const image: Image = {
      id: `sha256:${digestOf(`config ${reference}`)}`,
      tags: reference.includes('@') ? [] : [reference],
      digests: [
        reference.includes('@')
          ? reference
          : `${reference.replace(/:[^:/]*$/, '')}@sha256:${digestOf(reference)}`,
      ],
      sizeBytes: this.described(reference).sizeBytes ?? DEFAULT_SIZE_BYTES,
      uid: this.described(reference).uid ?? IMAGE_UID,
      userName: '',
      isPinned: reference === SANDBOX_IMAGE,
    };
    this.#pulled.set(reference, image);
    this.#pulled.set(image.id, image);
    return image;
  }

  /** By name, reference or id. */
  find(name: string): Image | undefined {
    return this.#pulled.get(name) ?? this.#pulled.get(imageReference(name) ?? '');
  }

  remove(name: string): void {
    const image = this.find(name);
    if (image === undefined) return;
    for (const [key, value] of this.#pulled) if (value === image) this.#pulled.delete(key);
  }

  all(): Image[] {
    return [...new Set(this.#pulled.values())];
  }
}

/** 64 hexadecimal digits that depend on the text alone; looks like a digest and is none. */
function digestOf(text: string): string {
  let digits = '';
  for (let part = 0; part < 8; part += 1) {
    let hash = 0x811c9dc5 ^ part;
    for (let index = 0; index < text.length; index += 1) {
      hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
    }
    digits += (hash >>> 0).toString(16).padStart(8, '0');
  }
  return digits;
}
