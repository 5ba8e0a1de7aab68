// Connects an activation of a user's kind to the invocations of its current object. An activation outlives an object
// that is deleted and created again.

import type { ActivationHost, ActiveActor } from '../../runtime/activation/activation-host.ts';
import type { ActorRecord } from '../../runtime/store/record.ts';
import type { LoadedRecord } from '../decisions/decide.ts';
import { LOCAL, type Runtime } from '../xstate/protocol.ts';
import type { Effect } from '../xstate/step.ts';
import { Invocations, wantedInvocations } from './invocations.ts';

export class MachineWork {
  private readonly activation: ActiveActor;
  private readonly host: ActivationHost;
  private invocations: Invocations | undefined;
  private isClosed = false;

  constructor(activation: ActiveActor, host: ActivationHost) {
    this.activation = activation;
    this.host = host;
  }

  get isRunning(): boolean {
    return this.invocations?.isRunning === true;
  }

  /** True if the running invocations are those that the record needs. */
  matches(record: ActorRecord | undefined): boolean {
    const wanted = wantedInvocations(record);
    return this.invocations ? this.invocations.matches(wanted) : wanted.length === 0;
  }

  /** Returns the function that follows a commit. It runs `perform`, and then reconciles the invocations. */
  afterCommit(current: LoadedRecord, isRemoved: boolean, perform: () => void): () => void {
    return () => {
      this.update(current, isRemoved);
      perform();
      this.reconcile(isRemoved);
    };
  }

  private update(current: LoadedRecord, isRemoved = false): void {
    const { object, actor } = current.record;
    // A removed object starts no invocation, but its last actions still run.
    const now = isRemoved
      ? { ...current, record: { object, actor: { ...actor, machine: undefined } } }
      : current;
    if (this.invocations?.uid !== object.metadata.uid) this.dropObject();
    this.invocations ??= new Invocations(this.activation, this.host, now);
    this.invocations.update(now);
    if (this.isClosed) this.invocations.close();
  }

  private reconcile(isRemoved: boolean): void {
    if (isRemoved) this.dropObject();
    else this.invocations?.reconcile();
  }

  /**
   * Follows a load. With `isChanged`, this activation has missed a commit that may have left any state, so entry
   * effects are aborted. Returns true if they must be requested again.
   */
  loaded(current: LoadedRecord | undefined, isChanged: boolean): boolean {
    const wereAborted = isChanged && this.invocations?.exitAll() === true;
    if (current) this.update(current);
    this.reconcile(!current);
    return wereAborted;
  }

  /** Returns false for an effect that the effect runner must perform. */
  perform({ type, params }: Effect): boolean {
    if (type !== LOCAL) return false;
    if (this.invocations) (params as (runtime: Runtime) => void)(this.invocations);
    return true;
  }

  /** The signal of an entry effect, which is aborted when its state is left. */
  signalOf({ state }: Effect): AbortSignal | undefined {
    return state === undefined ? undefined : this.invocations?.signalOf(state);
  }

  close(): void {
    this.isClosed = true;
    this.invocations?.close();
  }

  private dropObject(): void {
    this.invocations?.close();
    this.invocations = undefined;
  }
}
