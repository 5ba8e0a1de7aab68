// Simulated images: which names exist, how long a pull takes and how their containers behave. Names are parsed as in a
// real runtime. An undescribed image exists and runs forever, unless its name contains `nosuch`.
import type { ContainerConfig, Image, RuntimeErrorKind } from '../../actors/node/ports/runtime.ts';
import type { PodTraffic } from '../../schemas/protocols/nats-traffic.ts';
import type { SimulatedProgram } from './runtime-program.ts';

/** The behaviour of a started container. By default it runs forever and exits with 143 on the stop signal. */
export interface SimulatedRun {
  /** The container exits after this time. */
  readonly exitAfterMs?: number;
  /** With `exitAfterMs`. Default 0. */
  readonly exitCode?: number;
  /** With `exitAfterMs`: the container is OOM-killed, with exit code 137. */
  readonly isOutOfMemory?: boolean;
  /** The container fails to start with this error message. */
  readonly startError?: string;
  /** The container ignores the stop signal and exits only on SIGKILL. */
  readonly ignoresTerm?: boolean;
  /** The time from the stop signal to the exit. Default 0. */
  readonly termMs?: number;
  /** Called when the container gets the stop signal. */
  readonly onTerm?: () => void;
  /** Default 143. */
  readonly termExitCode?: number;
  /** The size of the writable layer. Default 0. */
  readonly writableBytes?: number;
  /** What it uses, or a function of the clock's time in epoch milliseconds. Default: 1m of CPU and 1Mi of memory. */
  readonly usage?: SimulatedUsage | ((nowMs: number) => SimulatedUsage);
  /** @internal What a proxy has counted for its pod, which needs a NATS identity. */
  readonly traffic?: (nowMs: number, startedAt: number) => PodTraffic;
  /** Lines written to the log on start. */
  readonly log?: readonly string[];
  /** Files written on start, as content by container path. Files outside a volume are discarded. */
  readonly writes?: Readonly<Record<string, string>>;
  /** Returns the result of a command. By default, probes and hooks succeed, and other commands are `UNSUPPORTED`. */
  readonly exec?: (command: readonly string[]) => SimulatedExec;
  /** The program that serves attached clients. Default: no output until the container exits. */
  readonly attached?: SimulatedProgram;
  /** The programs that serve forwarded connections, by port. */
  readonly ports?: Readonly<Record<number, SimulatedProgram>>;
  /**
   * Responds to network probes, whose `way` is the protocol. Undefined refuses the connection. Default: every probe
   * succeeds.
   */
  readonly serve?: (request: SimulatedProbeRequest) => SimulatedProbeResponse | undefined;
}

export interface SimulatedUsage {
  readonly cpuMillis?: number;
  readonly memoryBytes?: number;
}

export interface SimulatedProbeRequest {
  readonly way: 'http' | 'tcp' | 'grpc';
  readonly port: number;
  readonly path?: string;
  readonly scheme?: 'HTTP' | 'HTTPS';
  readonly headers?: readonly { readonly name: string; readonly value: string }[];
  readonly service?: string;
}

export interface SimulatedProbeResponse {
  /** The HTTP status. Default 200. */
  readonly status?: number;
  readonly body?: string;
  /** Redirects to this path on the same host. */
  readonly location?: string;
  /** The gRPC serving status. Default `SERVING`. */
  readonly serving?: string;
  /** The response time. The probe fails if it reaches the probe's timeout. Default 0. */
  readonly takesMs?: number;
}

export interface SimulatedExec {
  readonly exitCode: number;
  readonly stdout?: string;
  readonly stderr?: string;
  /** The run time. The call fails with `timeout` if it exceeds the caller's timeout. Default 0. */
  readonly takesMs?: number;
  /** Replaces the other fields for a streaming exec. Resolves to the exit code. */
  readonly program?: SimulatedProgram;
}

export interface SimulatedImage {
  /** Default true. */
  readonly exists?: boolean;
  /** Default 4 MiB. */
  readonly sizeBytes?: number;
  /** The user that the image runs as. Default 65532. With 0, `runAsNonRoot` prevents the start. */
  readonly uid?: number;
  /** Default 0. */
  readonly pullMs?: number;
  /** The error with which pulls fail; a function is called for each pull. */
  readonly pullError?: RuntimeErrorKind | (() => RuntimeErrorKind | undefined);
  /** The password required to pull the image. */
  readonly password?: string;
  /** The container's behaviour, or a function that derives it from the container's configuration. */
  readonly run?: SimulatedRun | ((config: ContainerConfig) => SimulatedRun);
}

/** Added to the node with the first sandbox. */
export const SANDBOX_IMAGE = 'registry.k8s.io/pause:3.6';
export const DEFAULT_SIZE_BYTES = 4 * 1024 * 1024;
/** An image's real user is unknown. Assuming root would block every pod that sets only `runAsNonRoot`. */
const IMAGE_UID = 65_532;
const PATH = /^[a-z0-9]+(?:(?:\.|_{1,2}|-+)[a-z0-9]+)*(?:\/[a-z0-9]+(?:(?:\.|_{1,2}|-+)[a-z0-9]+)*)*$/;
const DOMAIN = /^[a-zA-Z0-9.-]+(?::\d+)?$/;
const TAG = /^\w[\w.-]{0,127}$/;
const DIGEST = /^sha256:[0-9a-f]{64}$/;

/** `nginx` → `docker.io/library/nginx:latest`. Returns undefined for an invalid image name. */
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

/** The default description of an image. */
export function defaultImage(reference: string): SimulatedImage {
  return { exists: !reference.includes('nosuch') };
}

/** The simulated registry, and the images that one node has pulled. */
export class SimulatedImages {
  readonly #known = new Map<string, SimulatedImage>();
  /** Keyed by both reference and ID. */
  readonly #pulled = new Map<string, Image>();
  readonly #describe: (reference: string) => SimulatedImage;

  constructor(images: Readonly<Record<string, SimulatedImage>>, describe = defaultImage) {
    this.#describe = describe;
    for (const [name, image] of Object.entries(images)) this.set(name, image);
  }

  /** Sets an image's description, which applies from the next pull or container. */
  set(name: string, image: SimulatedImage): void {
    const reference = imageReference(name);
    if (reference === undefined) throw new Error(`${name} is not a valid image name`);
    this.#known.set(reference, image);
  }

  descriptionOf(reference: string): SimulatedImage {
    return this.#known.get(reference) ?? this.#describe(reference);
  }

  /** Marks the image as pulled and returns it. */
  add(reference: string): Image {
    const present = this.#pulled.get(reference);
    if (present !== undefined) return present;
    const image: Image = {
      id: `sha256:${fakeDigest(`config ${reference}`)}`,
      tags: reference.includes('@') ? [] : [reference],
      digests: [
        reference.includes('@')
          ? reference
          : `${reference.replace(/:[^:/]*$/, '')}@sha256:${fakeDigest(reference)}`,
      ],
      sizeBytes: this.descriptionOf(reference).sizeBytes ?? DEFAULT_SIZE_BYTES,
      uid: this.descriptionOf(reference).uid ?? IMAGE_UID,
      userName: '',
      isPinned: reference === SANDBOX_IMAGE,
    };
    this.#pulled.set(reference, image);
    this.#pulled.set(image.id, image);
    return image;
  }

  /** Finds a pulled image by name, reference or ID. */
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

/** Derives a fake digest of 64 hexadecimal digits from the text. It is not cryptographic. */
function fakeDigest(text: string): string {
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
