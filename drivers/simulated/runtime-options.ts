// The options of the simulated runtime: its images, latencies, faults and observers.

import type { Mount, Runtime, RuntimeEvent } from '../../actors/node/ports/runtime.ts';
import type { Clock, Random } from '../../messaging/ports.ts';
import type { TroupeError } from '../../schemas/errors.ts';
import type { SimulatedImage } from './runtime-images.ts';

/** A fault that a hook can inject. `lostAnswer`: the call takes effect, but the caller gets `unavailable`. */
export type SimulatedFault = TroupeError | { readonly delayMs?: number; readonly lostAnswer?: boolean };

export type RuntimeCall = Exclude<keyof Runtime, 'events' | 'close'>;

export interface SimulatedRuntimeOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Such as `10.244.1.0/24`. */
  readonly podCIDR: string;
  readonly images?: Readonly<Record<string, SimulatedImage>>;
  /** Describes the images that `images` does not list, by their full reference. */
  readonly describeImage?: (reference: string) => SimulatedImage;
  /** Called synchronously for each event, even while the runtime is unavailable. */
  readonly onEvent?: (event: RuntimeEvent) => void;
  /** How long calls take. Default 0. */
  readonly latencyMs?: Partial<Record<RuntimeCall, number>>;
  /** Called for each runtime call. `subject` is an ID, an image or `namespace/name`. */
  readonly fault?: (call: RuntimeCall, subject: string) => SimulatedFault | undefined;
  /** Receives container output in the CRI log format, for the file at `path`. */
  readonly writeLog?: (path: string, line: string) => void;
  /** Receives the files that containers write, with paths as seen in the container. */
  readonly writeFile?: (mounts: readonly Mount[], path: string, text: string) => void;
}
