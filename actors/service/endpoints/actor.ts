// The Endpoints kind, whose actor manages the EndpointSlices of its Service, and the EndpointSlice kind.
import { endpointSliceKind } from '../../../schemas/service/endpoint-slice.ts';
import { endpointsKind } from '../../../schemas/service/endpoints.ts';
import { defineKind, passiveActor } from '../../resources/index.ts';
import { endpointsMachine } from './machine.ts';
import { observeBackends, WATCHES } from './observe.ts';

export const Endpoints = defineKind({
  schema: endpointsKind,
  machine: endpointsMachine,
  watches: WATCHES,
  observe: observeBackends,
  firstVersion: 2,
});

export const EndpointSlice = passiveActor(endpointSliceKind);
