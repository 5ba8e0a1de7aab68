// Hosts both example kinds in the local cluster, or in the one whose context file is the first argument.
import { hostKinds } from 'troupe';
import { Database } from './database.ts';
import { Order } from './order.ts';

const target = process.argv.length > 2 ? { contextFile: process.argv[2] } : {};
const cluster = await hostKinds({ definitions: [Order, Database], ...target });
console.log('hosting Order and Database');
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void cluster.close());
