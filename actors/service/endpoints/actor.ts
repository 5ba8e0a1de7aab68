// The Endpoints kind, whose actor manages the EndpointSlices of its Service, and the EndpointSlice kind.
import { endpointSliceKind } from '../../../schemas/service/endpoint-slice.ts';
import { endpointsKind } from '../../../schemas/service/endpoints.ts';
import { formerStates } from '../../machines/index.ts';
import { defineKind, passiveActor } from '../../resources/index.ts';
import { endpointsMachine, stateFor } from './machine.ts';
import { observeBackends, WATCHES } from './observe.ts';

export const Endpoints = defineKind({
  schema: endpointsKind,
  machine: endpointsMachine,
  watches: WATCHES,
  observe: observeBackends,
  // COMPAT(0.1.0): converts the state names of stored records.
  upgrades: [formerStates({ present: stateFor })],
});

export const EndpointSlice = passiveActor(endpointSliceKind);
