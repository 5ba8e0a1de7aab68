// A two-way index between members and groups. Each member is in at most one group. Pure.

const EMPTY: ReadonlySet<string> = new Set();

export class GroupIndex {
  private readonly members = new Map<string, Set<string>>();
  private readonly groups = new Map<string, string>();

  of(group: string): ReadonlySet<string> {
    return this.members.get(group) ?? EMPTY;
  }

  all(): Iterable<string> {
    return this.groups.keys();
  }

  /** Pass undefined to remove the member from its group. */
  put(member: string, group: string | undefined): void {
    const before = this.groups.get(member);
    if (before === group) return;
    if (before !== undefined) {
      const others = this.members.get(before)!;
      others.delete(member);
      if (others.size === 0) this.members.delete(before);
      this.groups.delete(member);
    }
    if (group === undefined) return;
    this.groups.set(member, group);
    this.members.set(group, (this.members.get(group) ?? new Set()).add(member));
  }
}
