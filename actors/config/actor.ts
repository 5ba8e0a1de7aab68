// The ConfigMap and Secret actors: they exist, hold values, and announce their changes. Nobody may learn of a value
// here but by asking the API for the object.
import { configMapKind } from '../../schemas/config-map.ts';
import { secretKind } from '../../schemas/secret.ts';
import { passiveActor } from '../kernel/registry/passive.ts';

export const ConfigMap = passiveActor(configMapKind);
export const Secret = passiveActor(secretKind);
