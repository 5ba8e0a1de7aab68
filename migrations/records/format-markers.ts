// Format 5 has had these markers since 0.5.0. They are still written, because 0.11 needs them. Add no other.
// The markers make 0.4.0 fail on such a record instead of misreading it. They carry no data. Pure.
//
//   Field                                    Stored as           So that 0.4.0
//   version                                  500 more            does not load the record
//   requests                                 'format 5'          does not edit it
//   applied, createdBy, event.id, outbox.id  with a space added  answers no repeated request from it
//   visits.*.count                           negative            answers no wait from it
//
// The last two apply only if a part of the context is shared, since a reply is made from the context.

const VERSION_OFFSET = 500;

type Fields = Record<string, unknown>;
type Visits = Record<string, { readonly count: number }>;

/** A copy of a record's `actor`, as format 5 stores it. */
export function withMarkers(actor: Fields, sharesContext: boolean): Fields {
  const marked: Fields = { ...actor };
  marked.version = Number(actor.version ?? 1) + VERSION_OFFSET;
  marked.requests = 'format 5';
  if (sharesContext) {
    changeCommitIds(marked, (id) => `${id} `);
    negateVisits(marked);
  }
  return marked;
}

/** The inverse of {@link withMarkers}, in place. */
export function removeMarkers(actor: Fields, sharesContext: boolean): void {
  actor.version = (actor.version as number) - VERSION_OFFSET;
  if (actor.version === 1) delete actor.version;
  delete actor.requests;
  if (sharesContext) {
    changeCommitIds(actor, (id) => id.slice(0, -1));
    negateVisits(actor);
  }
}

/** Readers compare these IDs with each other, so all change alike. */
function changeCommitIds(actor: Fields, change: (id: string) => string): void {
  const { applied, createdBy } = actor;
  const { event, outbox } = actor as Record<string, { readonly id: string } | undefined>;
  if (typeof applied === 'string') actor.applied = change(applied);
  if (typeof createdBy === 'string') actor.createdBy = change(createdBy);
  if (event) actor.event = { ...event, id: change(event.id) };
  if (outbox) actor.outbox = { ...outbox, id: change(outbox.id) };
}

function negateVisits(actor: Fields): void {
  if (!actor.visits) return;
  // Unlike `-count`, a subtraction does not turn 0 into -0.
  const negated = Object.entries(actor.visits as Visits).map(([path, visit]) => [
    path,
    { ...visit, count: 0 - visit.count },
  ]);
  actor.visits = Object.fromEntries(negated);
}
