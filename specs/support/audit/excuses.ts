// The public members that the audit does not draw, each with its reason. Draw a new one unless it has such a reason.
const of = (owner: string, names: string) => names.split(' ').map((name) => `${owner}.${name}`);
const ofKinds = (names: string) => [...of('defineKind', names), ...of('defineHandlers', names)];

export const EXCUSES: Record<string, string[]> = {
  'It only names or describes something.': [
    ...ofKinds('group version plural shortNames categories columns'),
    ...of('troupe/actors', 'ERRORS TroupeError idOf'),
    ...of('actor', 'id'),
  ],
};
