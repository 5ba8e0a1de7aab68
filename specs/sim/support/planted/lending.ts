import { defineHandlers } from 'troupe/actors';
import type { ExploredApp } from 'troupe/lab';

export const LENDING_BUGS = ['limit-after-call', 'stale-expiry', 'call-cycle', 'mail-without-key'] as const;
type Bug = (typeof LENDING_BUGS)[number];
type BookState = { holder: string | null; loan: number };
type MemberState = { loans: Record<string, number> };
const MAX_LOANS = 2;

function kindsOf(bug: Bug | undefined, mail: (to: string, key?: string) => Promise<void>) {
  const Book = defineHandlers({
    kind: 'Book',
    state: { holder: null, loan: 0 } as BookState,
    handlers: {
      async lend({ state, id, send }, member: string): Promise<number> {
        if (state.holder !== null) throw new Error('on loan');
        state.holder = member;
        state.loan += 1;
        send(Book, id, { delay: '336h' }).expire({ member, loan: state.loan });
        return state.loan;
      },
      async takeBack({ state }, loan: number): Promise<void> {
        if (state.loan === loan) state.holder = null;
      },
      async expire(
        { state, id, call, send },
        { member, loan }: { member: string; loan: number },
      ): Promise<void> {
        if (state.holder === null || (bug !== 'stale-expiry' && state.loan !== loan)) return;
        state.holder = null;
        if (bug === 'call-cycle') await call(Member, member).expired({ book: id, loan });
        else send(Member, member).expired({ book: id, loan });
      },
    },
  });
  const Member = defineHandlers({
    kind: 'Member',
    state: { loans: {} } as MemberState,
    handlers: {
      async borrow({ state, id, call }, book: string): Promise<void> {
        const full = Object.keys(state.loans).length >= MAX_LOANS;
        if (full && bug !== 'limit-after-call') throw new Error('too many loans');
        const loan = await call(Book, book).lend(id);
        if (full) throw new Error('too many loans');
        state.loans[book] = loan;
      },
      async giveBack({ state, call }, book: string): Promise<void> {
        const loan = state.loans[book];
        if (loan === undefined) throw new Error('not borrowed');
        await call(Book, book).takeBack(loan);
        delete state.loans[book];
      },
      async expired({ state, id, send }, { book, loan }: { book: string; loan: number }): Promise<void> {
        if (state.loans[book] !== loan) return;
        delete state.loans[book];
        send(Member, id).notify();
      },
      async notify({ id, key }): Promise<void> {
        await mail(id, bug === 'mail-without-key' ? undefined : key);
      },
    },
  });
  return [Book, Member];
}

/** A library lends e-books for two weeks. */
export function lending(bug?: Bug): ExploredApp {
  const mails = new Map<string, string>();
  const books = ['emma', 'dune', 'ulysses'];
  return {
    kinds: kindsOf(bug, async (to, key) => void mails.set(key ?? `mail-${mails.size}`, to)),
    events: {
      Member: ['borrow', 'giveBack'].flatMap((type) => books.map((input) => ({ type, input }))),
      Book: [],
    },
    whenIdle({ actors }) {
      const lent = actors<BookState>('Book').flatMap(({ id, context: { holder } }) =>
        holder ? `${holder}/${id}` : [],
      );
      const held = actors<MemberState>('Member').flatMap(({ id, context }) =>
        Object.keys(context.loans).map((book) => `${id}/${book}`),
      );
      return lent.sort().join() === held.sort().join() || 'books and members disagree on the loans';
    },
  };
}
