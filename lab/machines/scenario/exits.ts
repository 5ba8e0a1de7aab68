// Finds the exits of containers that no fault caused. exit-causes.ts decides which exits a fault explains.
import { text } from 'node:stream/consumers';
import { unlessAborted } from '../../../client/signals.ts';
import type { Event } from '../../../schemas/event.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import { controllerOf } from '../../../schemas/owner.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { ContainerStatus } from '../../../schemas/pod/pod-status.ts';
import { isKind, labelOf, pathOf } from '../../engine/objects.ts';
import { lastLines } from '../../engine/output-tail.ts';
import { isFinished } from '../../engine/state.ts';
import type { Heal, Injection, StepWorld, WorldFault } from '../../engine/world.ts';
import { type Cause, causeOf, type Exit, type ExitedRun, excuseOf, probeKillsOf } from './exit-causes.ts';

const MAX_SUSPECTS = 200;
const LOG_LINES = 20;
const MAX_LOG_LENGTH = 2_000;
const MAX_READ_BYTES = 2 ** 20;
const READ_MS = 10_000;
/** The reasons of a container that the runtime has lost with its node. */
const LOST = ['Unknown', 'ContainerStatusUnknown'];

type World = Pick<StepWorld, 'client' | 'clock' | 'objects'>;

/** The exits of one container of a workload. The texts may contain the values of Secrets. */
export interface ExitFinding {
  readonly type: 'exit';
  /** `exit:NAMESPACE/WORKLOAD` */
  readonly name?: string;
  readonly message: string;
  /** The `Killing` Events of the first pod that exited, and the last lines of its log. */
  readonly details: readonly string[];
  readonly needsStrict: true;
}

/** An exit that no fault caused, unless it `mayBeKill`. */
interface Suspect extends ExitedRun {
  /** `namespace/name` of the pod's topmost controller, or else of the pod. */
  readonly workload: string;
  /** A fault explains it, if its node has killed it for a failed probe. */
  readonly mayBeKill: boolean;
  readonly kills: Promise<Event[]>;
  readonly log: Promise<string[]>;
  /** With the later exits of the workload's container. */
  count: number;
}

const TOO_MANY: ExitFinding = {
  type: 'exit',
  message: `containers have exited more than ${MAX_SUSPECTS} times, and the later exits are left out`,
  details: [],
  needsStrict: true,
};

export function exitText({ message, details }: ExitFinding): string {
  return [message, ...details.map((line) => `  ${line}`)].join('\n');
}

export class ExitWatch {
  readonly stop: () => void;
  readonly #world: World;
  readonly #causes: Cause[] = [];
  /** The IDs of the containers whose exit is expected, or has been judged. */
  readonly #settled = new Set<string>();
  /** By the pod's UID. A change of the images or resources restarts containers. */
  readonly #specs = new Map<string | undefined, string>();
  #suspects: Suspect[] = [];
  #hasMore = false;

  constructor(world: World) {
    this.#world = world;
    this.stop = world.objects.onChange(({ object }) => isKind(object, 'Pod') && this.#observe(object));
  }

  /** Forgets the exits so far. During the setup, a service may exit until its database is up. */
  reset(): void {
    this.#suspects = [];
    this.#hasMore = false;
  }

  /** Call it before the lab kills the container with this ID. */
  expect(id: string): void {
    this.#settled.add(id);
  }

  /** Injects a fault, and records whose exits it can cause until it is healed. */
  async during(
    fault: WorldFault,
    { targets, peers }: Pick<Injection, 'targets' | 'peers'>,
    inject: () => Promise<Heal>,
  ): Promise<Heal> {
    const { clock } = this.#world;
    const cause = causeOf(fault, { targets, peers }, clock.now());
    if (!cause) return inject();
    const end = (): void => {
      cause.endMs = clock.now();
    };
    this.#causes.push(cause);
    const heal = await inject().catch((error: unknown) => {
      end();
      throw error;
    });
    if (cause.effect !== 'power') return () => Promise.resolve(heal()).finally(end);
    end();
    return heal;
  }

  /** One finding for each container of a workload. */
  async describe(): Promise<ExitFinding[]> {
    const crashes = groupBy(await this.#crashes(), ({ workload, container }) => `${workload}/${container}`);
    const findings = await Promise.all([...crashes.values()].map(findingOf));
    return this.#hasMore ? [...findings, TOO_MANY] : findings;
  }

  /** One kill explains one exit. Its Event may have arrived after the pod's status, so the Events are read again. */
  async #crashes(): Promise<Suspect[]> {
    const suspects = [...this.#suspects];
    const kills = await Promise.all(
      suspects.map(async (one) =>
        one.mayBeKill ? probeKillsOf(one, [...(await one.kills), ...(await this.#readKills(one.pod))]) : [],
      ),
    );
    const used = new Set<string>();
    return suspects.filter((_, index) => {
      const kill = kills[index]!.find((id) => !used.has(id));
      if (kill) used.add(kill);
      return !kill;
    });
  }

  #observe(pod: Pod): void {
    const { initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
    const hasNewSpec = this.#noteSpec(pod);
    for (const status of [...initContainerStatuses, ...containerStatuses]) {
      const { containerID, state, lastState } = status;
      if (hasNewSpec && containerID && state?.running) this.expect(idOf(containerID));
      for (const exit of [lastState?.terminated, state?.terminated]) {
        if (!exit?.containerID || this.#settled.has(idOf(exit.containerID))) continue;
        this.#settled.add(idOf(exit.containerID));
        if (isRegular(pod, status, exit)) continue;
        const run = { pod, container: status.name, exit };
        const excuse = excuseOf(run, this.#causes, this.#world.objects);
        if (excuse !== 'caused') this.#add(run, excuse === 'if-killed', exit !== state?.terminated);
      }
    }
  }

  #noteSpec({ metadata: { uid, deletionTimestamp }, spec }: Pod): boolean {
    const containers = [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])];
    const now = JSON.stringify(containers.map(({ image, resources }) => [image, resources]));
    const before = this.#specs.get(uid) ?? now;
    if (deletionTimestamp) this.#specs.delete(uid);
    else this.#specs.set(uid, now);
    return before !== now;
  }

  #add(run: ExitedRun, mayBeKill: boolean, hasRestarted: boolean): void {
    const { pod, container } = run;
    const { name } = (this.#world.objects.controllersOf(pod).at(-1) ?? pod).metadata;
    const workload = `${pod.metadata.namespace}/${name}`;
    const known = this.#suspects.find(
      (one) => !one.mayBeKill && one.workload === workload && one.container === container,
    );
    if (known && !mayBeKill) known.count += 1;
    else if (this.#suspects.length >= MAX_SUSPECTS) this.#hasMore = true;
    else {
      const log = this.#readLog(pathOf(pod), container, hasRestarted);
      this.#suspects.push({ ...run, workload, mayBeKill, kills: this.#readKills(pod), log, count: 1 });
    }
  }

  /** After a failed liveness probe, neither the exit code nor the log says why the container has ended. */
  async #readKills({ metadata: { namespace, uid } }: Pod): Promise<Event[]> {
    const fieldSelector = `involvedObject.uid=${uid},reason=Killing`;
    const listed = this.#world.client.list('events', { namespace, fieldSelector });
    // A fault can take the API down. The report has the Events too.
    const { items } = await listed.catch(() => ({ items: [] }));
    return items as Event[];
  }

  /** It is read at once, because a node keeps only the last two runs of a container. */
  async #readLog(pod: string, container: string, previous: boolean): Promise<string[]> {
    const { client, clock } = this.#world;
    const deadline = new AbortController();
    const { signal } = deadline;
    const timer = clock.after(READ_MS, () => deadline.abort());
    try {
      const options = { container, previous, tailLines: LOG_LINES, limitBytes: MAX_READ_BYTES, signal };
      const log = await unlessAborted(text(client.logs(pod, options)), signal);
      if (log === undefined) return ['Its log cannot be read: its node did not answer'];
      const lines = lastLines(log, MAX_LOG_LENGTH).replace(/[^\P{Cc}\n\t]/gu, '');
      return lines ? lines.split('\n').map((line) => `| ${line}`) : ['Its log is empty'];
    } catch (error) {
      return [`Its log cannot be read: ${(error as Error).message}`];
    } finally {
      timer.cancel();
    }
  }
}

async function findingOf(crashes: readonly Suspect[]): Promise<ExitFinding> {
  const { pod, container, exit, workload, kills, log } = crashes[0]!;
  const others = crashes.reduce((sum, { count }) => sum + count, -1);
  const reason = exit.reason && !['Error', 'Completed'].includes(exit.reason) ? ` (${exit.reason})` : '';
  const more = others > 0 ? `, and ${others} more ${others === 1 ? 'time' : 'times'}` : '';
  const subject = `Container ${container} of ${labelOf(pod)}`;
  return {
    type: 'exit',
    name: `exit:${workload}`,
    message: `${subject} has exited with code ${exit.exitCode}${reason}${more}, which no fault caused`,
    details: [...(await kills).map(({ message }) => `Event: ${message}`), ...(await log)],
    needsStrict: true,
  };
}

/** `containerd://abc` → `abc` */
const idOf = (containerID: string): string => containerID.replace(/^.*:\/\//, '');

/** True if the container has done its work, or has ended with its pod or node. A Job reports its own failure. */
function isRegular(pod: Pod, { name }: ContainerStatus, { exitCode, reason = '' }: Exit): boolean {
  if (pod.metadata.deletionTimestamp || controllerOf(pod)?.kind === 'Job' || LOST.includes(reason))
    return true;
  const { initContainers = [], containers = [], restartPolicy = 'Always' } = pod.spec ?? {};
  const init = initContainers.find((container) => container.name === name);
  if (init?.restartPolicy === 'Always') {
    const haveEnded = pod.status?.containerStatuses?.every(({ state }) => state?.terminated) === true;
    return isFinished(pod) || (restartPolicy !== 'Always' && haveEnded);
  }
  const policy = containers.find((container) => container.name === name)?.restartPolicy ?? restartPolicy;
  return exitCode === 0 && (init !== undefined || policy !== 'Always');
}
