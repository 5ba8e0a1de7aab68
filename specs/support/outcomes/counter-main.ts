// A service that hosts the counters of the history workload. Arguments: its name and a context file.
import { defineCounter } from '../../../lab/history/counter-machine.ts';
import { hostKinds } from '../../../library/connect.ts';

const [name, contextFile] = process.argv.slice(2);

process.on('disconnect', () => process.exit());
void hostKinds({ definitions: [defineCounter()], name, contextFile }).then(() => process.send!('ready'));
