// A log as an array, random edits of it, and the copy that a follower keeps.
import type { LogTrim } from '../../actors/machines/index.ts';
import type { LogRange } from '../../messaging/actor-log.ts';
import type { Random } from '../../messaging/ports.ts';

export type Edit = string | LogTrim;

export class LogModel {
  readonly values: string[] = [];
  first = 1;
  private appended = 0;

  get entries() {
    return this.values.map((value, at) => ({ position: at + 1, value })).slice(this.first - 1);
  }

  /** Applies and returns the edits of one commit. One edit in `rarity` trims, or drops many entries. */
  edit(random: Random, rarity = 15, bytes = 500): Edit[] {
    return Array.from({ length: 1 + random.below(8) }, () => this.apply(this.draw(random, rarity, bytes)));
  }

  private draw(random: Random, rarity: number, bytes: number): Edit {
    const { length } = this.values;
    if (random.below(rarity) === 0) {
      const count = random.below(1 + random.below(length - this.first + 4));
      const rest = Math.max(0, length - count);
      const edits = [
        { keep: Math.max(0, rest - this.first) },
        { through: this.first + count },
        { newest: count },
        { after: rest },
      ];
      return edits[random.below(4)]!;
    }
    return random.below(4) === 0 ? { newest: 1 } : `${++this.appended}`.padEnd(random.below(bytes));
  }

  private apply(edit: Edit): Edit {
    const { values, first } = this;
    if (typeof edit === 'string') values.push(edit);
    else if ('keep' in edit) this.first = Math.max(first, values.length - edit.keep + 1);
    else if ('through' in edit) this.first = Math.max(first, Math.min(edit.through, values.length) + 1);
    else values.splice(Math.max(first - 1, 'after' in edit ? edit.after : values.length - edit.newest));
    return edit;
  }
}

export class LogCopy {
  entries: LogRange['entries'] = [];
  /** Resumes after the last range. */
  query: { after?: number; uid?: string } = {};

  add({ uid, first, last, entries, droppedAfter = Infinity }: LogRange): void {
    const kept = this.entries.filter(({ position }) => position >= first && position <= droppedAfter);
    this.entries = [...kept, ...entries];
    this.query = { uid, after: entries.at(-1)?.position ?? last };
  }
}
