// The public types of `startLab`.
import type { Client } from '../../../client/index.ts';
import type { VerdictOptions } from '../../reports/verdict.ts';
import type { FaultType, ProfileName } from '../../scenarios/scenario.ts';
import type { StepSpec } from '../../scenarios/spec.ts';

export interface LabOptions extends VerdictOptions {
  /** The lab has this many nodes, which are named n1, n2 and so on. Default: 3. */
  readonly nodes?: number;
  /** The lab has this many hosts, which are named h1, h2 and so on. Default: 1. */
  readonly hosts?: number;
  /**
   * Pods can use the images in these OCI or Docker archives. The lab builds `busybox` and `nginx` itself, if they are
   * listed here or the manifests use them. Default: none.
   */
  readonly images?: readonly string[];
  /**
   * The lab applies these manifests and waits until they have settled. Each is the path of a file or directory, YAML or
   * JSON text, or an object. Default: none.
   */
  readonly manifests?: string | object | readonly (string | object)[];
  /**
   * With `kubernetes`, the nodes follow Kubernetes where Troupe is more forgiving, such as in a rollout. Choose
   * `troupe` if you deploy on Troupe. Default: `kubernetes`.
   */
  readonly profile?: ProfileName;
  /** The manifests have this long to settle. Default: 180,000. */
  readonly setupTimeoutMs?: number;
  /** The lab writes its report to this directory when it stops. Default: none. */
  readonly report?: string;
  /** The report has this headline. Default: `startLab`. */
  readonly title?: string;
  /** The seed picks among the targets that match a fault. Default: 1. */
  readonly seed?: number;
  /** Aborting it stops the lab, also while it starts. Default: none. */
  readonly signal?: AbortSignal;
  /** Gets each line of progress while the lab starts, and while it writes its report. Default: none. */
  readonly onProgress?: (text: string) => void;
}

/** What `startLab` resolves with. */
export interface StartedLab extends AsyncDisposable {
  /** The name for `troupe lab --name` and `troupe --cluster`. */
  readonly name: string;
  readonly directory: string;
  readonly client: Client;
  /**
   * Listens on a local TCP port, and connects its clients to `service/NAME` or `pod/NAME`. Outside the default
   * namespace, write `KIND/NAMESPACE/NAME`. Errors: `BAD_REQUEST`, `NOT_FOUND`.
   */
  forward(target: string, options?: LabForwardOptions): Promise<LabForward>;
  /**
   * Injects a fault of a scenario, and resolves when it is in force. Errors: `INVALID`, `NOT_FOUND` if it hits nothing,
   * `SETUP`.
   */
  inject(fault: StepSpec & { readonly type: FaultType }): Promise<InjectedFault>;
  /**
   * Runs any step of a scenario to its end, and rejects if it fails. Each fault in it needs its `duration`. A `rollout`
   * ends when the API accepts it, and `settle` waits for its pods.
   */
  run(step: StepSpec): Promise<void>;
  /** Starts writing the numbers 1, 2, 3 and so on. Without `read`, it is only load. Errors: `BAD_REQUEST`. */
  writes(options: LoadOptions): Writes;
  /**
   * Judges the test, and removes the lab with all its data. Idempotent. Errors: a `TestError` unless the verdict is a
   * pass, even if the test has caught the failure.
   */
  stop(): Promise<void>;
  /**
   * Runs `rule` until it answers. A timeout, a network error or a `NoAnswerError` means that the system cannot answer
   * yet. Any other error breaks the rule, and so does the result `false`, a message or a `Response` that is not `ok`.
   * A result such as a count or a list of offenders leaves the test untested. Errors: an `AssertionError`, `TIMEOUT`,
   * `BAD_REQUEST`.
   *
   * @example
   * await lab.check('no money is lost', async () => assert.equal(await bank.total(), 1000));
   */
  check(name: string, rule: () => unknown, options?: LabCheckOptions): Promise<void>;
  /** Runs `rule` repeatedly until it is stopped, and judges each run as `check` does. Errors: `BAD_REQUEST`. */
  keepChecking(name: string, rule: () => unknown, options?: LabRepeatedCheckOptions): LabRepeatedCheck;
}

export interface LabForwardOptions {
  /** Connections go to the port with this number or name. Default: the target's only TCP port. */
  readonly port?: number | string;
  /**
   * Connections start in the network of this `node/NAME` or `pod/NAME`. Default: a node that is neither off nor cut off
   * when the connection starts, and if possible one that does not run the target.
   */
  readonly from?: string;
}

export interface LabForward {
  readonly host: string;
  readonly port: number;
  /** Stops listening, and closes the connections. */
  close(): Promise<void>;
}

export interface InjectedFault {
  /** What it has hit, such as `n2` or `default/db-0`. */
  readonly targets: readonly string[];
  /** Resolves when the fault has ended, after its `duration` or by `heal`. */
  readonly healed: Promise<void>;
  /** Ends the fault. It does not wait for pods to recover. Idempotent. */
  heal(): Promise<void>;
  /**
   * Resolves at the fault's first hit, such as a dropped packet with data or a refused connection. A probe is no hit.
   * Errors: `NOT_FOUND` if the fault ends without one.
   */
  hit(): Promise<void>;
}

export interface LabCheckOptions {
  /** The rule has this long to answer. Default: 60,000. */
  readonly waitMs?: number;
  /** The first run has this long, and each run after a timeout twice as long as the last. Default: 5,000. */
  readonly timeoutMs?: number;
}

export interface LabRepeatedCheckOptions {
  /** The check waits this long after each run. Default: 100. */
  readonly intervalMs?: number;
  /** The check waits this long for a run, and then goes on to the next. Default: 5,000. */
  readonly timeoutMs?: number;
}

export interface LabRepeatedCheck {
  /**
   * Waits for the run under way, and runs once more. Errors: an `AssertionError` if any run broke the rule, `TIMEOUT`
   * if none answered.
   */
  stop(): Promise<void>;
}

type StoredNumber = number | bigint | string;
type StoredNumbers = Iterable<StoredNumber> | AsyncIterable<StoredNumber>;

export interface WritesOptions extends LoadOptions {
  readonly read: () => StoredNumbers | PromiseLike<StoredNumbers>;
}

export interface LoadOptions {
  /**
   * Stores one number, or sends one request. It is acknowledged when the promise resolves, unless the result is `false`
   * or a `Response` that is not `ok`.
   */
  readonly add: (n: number) => PromiseLike<unknown>;
  /** Returns all stored numbers in any order. They may be decimal strings or bigints. Default: none. */
  readonly read?: () => StoredNumbers | PromiseLike<StoredNumbers>;
  /** `check` fails if more writes than this have failed or timed out. Default: no limit. */
  readonly maxFailed?: number;
  /** `check` fails if writes were sent, but none was acknowledged, for longer than this. Default: no limit. */
  readonly maxOutageMs?: number;
  /** Reports and errors show this name. Default: `writes`, then `writes-2` and so on. */
  readonly name?: string;
  /** This many writers call `add` at the same time. Default: 1. */
  readonly concurrency?: number;
  /** Each writer waits this long after a write. Default: 10. */
  readonly intervalMs?: number;
  /** A writer waits this long for `add`, and then goes on to the next number. Default: 5,000. */
  readonly timeoutMs?: number;
  /** `acknowledged` waits this long for the next acknowledgement, and `check` for a read. Default: 60,000. */
  readonly waitMs?: number;
}

export interface Writes {
  /** Every write so far, in the order of their numbers. */
  readonly history: readonly WriteRecord[];
  /** Resolves when `count` writes that start after this call are acknowledged. Errors: `TIMEOUT`. */
  acknowledged(count: number): Promise<void>;
  /** Starts no more writes, and resolves when those under way have ended or timed out. */
  stop(): Promise<void>;
  /**
   * Stops writing, reads, compares, and applies the limits. Errors: a `WritesError` for lost, duplicated or never-sent
   * numbers or an exceeded limit, `UNAVAILABLE` without an acknowledged write, `TIMEOUT` without a read, and
   * `BAD_REQUEST` for a wrong `add` or `read`.
   */
  check(): Promise<WritesResult>;
}

/** Times are milliseconds on the report's timeline. */
export interface WriteRecord {
  readonly n: number;
  readonly startMs: number;
  /** Absent while the write is under way. */
  readonly endMs?: number;
  /** An unknown write may be present or absent. */
  readonly outcome: 'acknowledged' | 'unknown';
  readonly error?: string;
}

export interface WritesResult {
  /** How many writes were acknowledged before the read started. */
  readonly acknowledged: number;
  /** How many other writes were sent. */
  readonly unknown: number;
  /** The acknowledged numbers that were not read. All three lists are sorted. */
  readonly lost: readonly number[];
  /** The numbers that were sent once, and read more often. */
  readonly duplicated: readonly number[];
  /** The numbers that were read, but never passed to `add`. */
  readonly neverSent: readonly number[];
  /** How many writes failed or timed out. This and `longestOutageMs` are present with a limit, or without `read`. */
  readonly failed?: number;
  readonly longestOutageMs?: number;
}
