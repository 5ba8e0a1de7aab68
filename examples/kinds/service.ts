// Hosts both example kinds in the local cluster, or in the one whose context file is the first argument.
import { hostKinds } from 'troupe';
import { Database } from './database.ts';
import { Order } from './order.ts';

const cluster = await hostKinds({ definitions: [Order, Database], contextFile: process.argv[2] });
console.log('hosting Order and Database');
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void cluster.close());
