// The conditions that a NatsStream, NatsConsumer or NatsBucket can have while it is Ready.

export const DATA_LOST = 'DataLost';
export const CONSUMER_PAUSED = 'Paused';
export const MAX_DELIVERIES = 'MaxDeliveriesReached';
export const NOTHING_ACKNOWLEDGED = 'NothingAcknowledged';

/** The conditions of an object that is `Ready`, and still has a problem. */
export const NOT_WORKING = [CONSUMER_PAUSED, MAX_DELIVERIES, NOTHING_ACKNOWLEDGED, DATA_LOST];
