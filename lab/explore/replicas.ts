// Crashes, deploys and rollbacks of the application in one run. One of them happens at a time.
import { messageOf } from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import { newestVersion } from '../../actors/runtime/index.ts';
import { requestRollback } from '../../client/actor-rollback.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { RunScope } from './scope.ts';

const DOWN_MS = 1_000;
/** Interrupted invocations have started again this long after a crash. */
const RECOVERY_MS = 20_000;
/** How long both releases run, and how long the replicas then get to notice that one has left. */
const MIXED_MS = 1_100;
/** For the newer release to rewrite its records before a rollback. */
const REWRITE_MS = 3_000;
/** After more, Troupe would suspect the running invocations of killing their process. */
const MAX_CRASHES = 2;

export class Replicas {
  /** True while the earlier release runs, also beside the new one. */
  isEarlier = false;
  hasRolledBack = false;
  readonly #run: RunScope;
  readonly #prepare: (definition: DurableKind) => DurableKind;
  #serial = 1;
  #crashes = 0;
  #crashedMs = 0;

  constructor(run: RunScope, prepare: (definition: DurableKind) => DurableKind) {
    this.#run = run;
    this.#prepare = prepare;
  }

  get kinds(): readonly DurableKind[] {
    return this.isEarlier ? this.#run.app.from! : this.#run.app.kinds;
  }

  get mayCrash(): boolean {
    return this.#crashes < MAX_CRASHES && !this.#run.world.isChanging;
  }

  get isRecovering(): boolean {
    return this.#crashes > 0 && this.#run.world.clock.now() - this.#crashedMs < RECOVERY_MS;
  }

  start(isEarlier: boolean): Promise<void> {
    this.isEarlier = isEarlier && this.#run.app.from !== undefined;
    return this.#run.world.change(() => this.#start(this.#serial, this.kinds));
  }

  /** With `deploys`, the replica comes back with the new release. */
  crash(deploys: boolean): void {
    const { world, tell } = this.#run;
    // During a rollback, an actor can have entered a state with which the earlier release does not start again.
    const isDeploy = this.isEarlier && (deploys || this.hasRolledBack);
    this.#crashes += 1;
    this.#crashedMs = world.clock.now();
    tell(() => 'the replica crashes');
    world.crash();
    this.#change(async () => {
      await world.clock.sleep(DOWN_MS);
      if (isDeploy) this.isEarlier = false;
      tell(() => `the replica starts again${isDeploy ? ', with the new release' : ''}`);
      await this.#start(this.#serial, this.kinds);
    });
  }

  deploy(): void {
    if (!this.isEarlier || this.#run.world.isChanging) return;
    this.#change(async () => {
      await this.#roll(this.#run.app.kinds, 'new');
      this.isEarlier = false;
    });
  }

  rollBack(): void {
    const { app, world, knowledge, tell } = this.#run;
    const { from } = app;
    if (!from || this.isEarlier || world.isChanging) return;
    this.isEarlier = this.hasRolledBack = true;
    this.#change(async () => {
      for (const earlier of from) {
        const current = app.kinds.find(({ kind }) => kind.plural === earlier.kind.plural);
        if (!current || newestVersion(current) === newestVersion(earlier)) continue;
        await requestRollback(world.client, current.kind, { version: newestVersion(earlier) });
        await world.clock.sleep(REWRITE_MS);
      }
      await this.#roll(from, 'earlier').catch((error) => {
        if (!hasCode(error, 'INVALID')) throw error;
        // Only an operator can choose where the actors in an added state continue.
        knowledge.warn('rollback', `A rollback was refused: ${error.message.replace(/\s+/g, ' ')}`);
        tell(() => 'the earlier release refuses to start');
        this.isEarlier = false;
        return world.stop(`replica-${this.#serial + 1}`);
      });
    });
  }

  async #roll(kinds: readonly DurableKind[], release: string): Promise<void> {
    const { world, tell } = this.#run;
    tell(() => `a replica of the ${release} release starts`);
    await this.#start(this.#serial + 1, kinds);
    await world.clock.sleep(MIXED_MS);
    await world.stop(`replica-${this.#serial++}`);
    tell(() => `only the ${release} release runs`);
    await world.clock.sleep(MIXED_MS);
  }

  #start(serial: number, kinds: readonly DurableKind[]): Promise<void> {
    return this.#run.world.start(`replica-${serial}`, kinds.map(this.#prepare));
  }

  #change(work: () => Promise<void>): void {
    const { world, fail, noteChange } = this.#run;
    world.change(work).then(noteChange, (cause) => {
      fail({
        check: 'deploy',
        subject: 'start',
        message: `The release does not start: ${messageOf(cause)}`,
        cause,
      });
    });
  }
}
