// `troupe label`: sets, changes and removes labels of objects.
import { metadataCommand } from '../change/metadata.ts';

export const command = metadataCommand({
  verb: 'label',
  noun: 'label',
  field: 'labels',
  example: '  # Set the label "zone" and remove "old"\n  troupe label nodes n1 zone=a old-',
  resultText: ({ set, remove }, isChanged) => {
    if (!isChanged) return 'not labeled';
    return Object.keys(set).length === 0 && remove.length > 0 ? 'unlabeled' : 'labeled';
  },
  conflictMessage: (present) => {
    const [first] = present;
    return `'${first![0]}' already has a value (${first![1]}), and --overwrite is false`;
  },
});
