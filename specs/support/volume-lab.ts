// A lab for volume specs: two machines with their own disks, pods that use claims on them, and shared helpers.
import { readFile, rename, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { labPaths } from '../../lab/machines/plan.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { type SpecLab, startLab } from './lab.ts';
import { waitLimit } from './load.ts';
import { until } from './real-cluster.ts';

const WITHIN = waitLimit(60_000);
export const running = ({ status }: Pod) => status?.phase === 'Running';
const isFinished = ({ status }: Pod) => status?.phase === 'Succeeded' || status?.phase === 'Failed';

/** Restarts a command in a loop, without the delay that a lab machine adds after each exit. */
const RESTART_LOOP = ['sh', '-c', 'while :; do env "$@"; done', 'agent'];

export class VolumeLab {
  readonly lab: SpecLab;
  /** The state directory of the agent on the first machine, `n1`. */
  readonly node: string;

  constructor(lab: SpecLab) {
    this.lab = lab;
    this.node = path.join(labPaths(lab.plan.directory).machine('n1'), 'node');
  }

  static async start(): Promise<VolumeLab> {
    return new VolumeLab(await startLab('--nodes', '2', '--hosts', '2', '--shared'));
  }

  /** Adds a program that `n1` runs and restarts from now on. */
  async addUnit(name: string, words: readonly string[]): Promise<void> {
    const units = labPaths(this.lab.plan.directory).units('n1');
    await writeFile(path.join(units, `.${name}`), words.map((word) => `${word}\0`).join(''));
    await rename(path.join(units, `.${name}`), path.join(units, name));
  }

  /** Makes the agent on `n1` crash once after each volume operation step, for as long as the `steps` file exists. */
  async crashAfterEachStep(steps: string): Promise<void> {
    const unit = path.join(labPaths(this.lab.plan.directory).units('n1'), 'node');
    const words = (await readFile(unit, 'utf8')).split('\0').slice(0, -1);
    const fatal = ['--require', path.join(import.meta.dirname, 'fatal-steps.cjs')];
    words.splice(words.indexOf(process.execPath) + 1, 0, ...fatal);
    await this.addUnit('node', [`STEPS=${steps}`, ...RESTART_LOOP, ...words]);
    await this.lab.lab('kill', 'n1', '--process', 'agent');
  }

  /** Creates the pod on this node. */
  async create(nodeName: string, pod: KubeObject): Promise<void> {
    await this.lab.client.create({ ...pod, spec: { ...pod.spec, nodeName } });
  }

  /** Runs the pod to completion on a node and returns its termination message. */
  async runToCompletion(nodeName: string, pod: KubeObject): Promise<string | undefined> {
    await this.create(nodeName, pod);
    return this.terminationMessage(pod.metadata.name);
  }

  /** Waits until the pod finishes, deletes it, and returns its termination message. */
  async terminationMessage(name: string, within = WITHIN): Promise<string | undefined> {
    const { status } = await this.lab.client.pod(name).until(isFinished, within);
    await this.remove(name, within);
    return status?.containerStatuses?.[0]?.state?.terminated?.message?.trim();
  }

  async remove(name: string, within = WITHIN): Promise<void> {
    await this.lab.client.pod(name).delete();
    await this.lab.client.pod(name).untilGone(within);
  }

  /** Resolves when the object satisfies the predicate. */
  untilObject(plural: string, name: string, what: string, predicate: (object: any) => unknown): Promise<any> {
    return until(`${plural} ${name}: ${what}`, async () => {
      const object = await this.lab.client.get(plural, name);
      return predicate(object) ? object : undefined;
    });
  }

  untilPhase(phase: string, plural: string, name: string): Promise<any> {
    return this.untilObject(plural, name, phase, ({ status }) => status.phase === phase);
  }

  /** Resolves when the object no longer exists. */
  untilDeleted(plural: string, name: string): Promise<true> {
    return until(`${plural} ${name} is gone`, async () => {
      const { items } = await this.lab.client.list(plural, { fieldSelector: `metadata.name=${name}` });
      return items.length === 0 || undefined;
    });
  }

  /** Resolves to the message of an Event on the object that contains the given text. */
  untilEvent(name: string, words: string): Promise<string> {
    return until(`it is said of ${name}: ${words}`, async () => {
      const { items } = await this.lab.client.list('events', {
        fieldSelector: `involvedObject.name=${name}`,
      });
      return items.map(({ message }) => String(message)).find((message) => message.includes(words));
    });
  }

  /** Lists the persistent volume mounts on `n1`, and the loop devices backed by its files. */
  async mountsAndLoops(): Promise<string[]> {
    const { stdout: mounts } = await this.lab.on('n1', 'cat', '/proc/self/mountinfo');
    const columns = ['--noheadings', '--raw', '--output', 'BACK-FILE'];
    const { stdout: loops } = await runProgram('losetup', columns);
    return [
      ...mounts.split('\n').filter((line) => /\/(claims|staged)\//.test(line)),
      ...loops.split('\n').filter((line) => line.startsWith(this.node)),
    ];
  }
}
