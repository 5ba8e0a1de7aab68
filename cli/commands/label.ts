// `troupe label`: sets, changes and removes labels of objects.
import { changeCommand } from '../change/metadata.ts';

export const command = changeCommand({
  verb: 'label',
  what: 'label',
  field: 'labels',
  example: '  # Set the label "zone" and remove "old"\n  troupe label nodes n1 zone=a old-',
  done: ({ set, remove }, isChanged) => {
    if (!isChanged) return 'not labeled';
    return Object.keys(set).length === 0 && remove.length > 0 ? 'unlabeled' : 'labeled';
  },
  clash: (present) => {
    const [first] = present;
    return `'${first![0]}' already has a value (${first![1]}), and --overwrite is false`;
  },
});
