// `worker pull|push [no-id]` copies each order to a stream with the C client.
#include <nats/nats.h>
#include <stdlib.h>
#include <string.h>

static jsCtx *js;
static bool hasId;

static void ship(natsMsg *order) {
  jsPubOptions options;
  jsPubOptions_Init(&options);
  options.MaxWait = 2000;
  if (hasId) options.MsgId = natsMsg_GetData(order);
  if (js_Publish(NULL, js, "shipped.all", natsMsg_GetData(order), natsMsg_GetDataLength(order), &options, NULL)) natsMsg_Nak(order, NULL);
  else natsMsg_Ack(order, NULL);
}

int main(int argc, char **argv) {
  natsOptions *connection;
  natsConnection *nats;
  natsSubscription *orders;
  jsSubOptions options;
  bool isPull = strcmp(argv[1], "pull") == 0;
  hasId = argc < 3;
  // The proxies of all concurrent specs share one thread, so a handshake can exceed the default of 2 s.
  if (natsOptions_Create(&connection) || natsOptions_SetURL(connection, getenv("NATS_URL")) || natsOptions_SetTimeout(connection, 30000) ||
      natsConnection_Connect(&nats, connection) || natsConnection_JetStream(&js, nats, NULL)) {
    nats_PrintLastErrorStack(stderr);
    return 1;
  }
  jsSubOptions_Init(&options);
  options.Config.Durable = "worker";
  if (isPull ? js_PullSubscribe(&orders, js, "orders.*", "worker", NULL, NULL, NULL) : js_SubscribeSync(&orders, js, "orders.*", NULL, &options, NULL))
    return 2;
  for (;;) {
    natsMsgList batch = {0};
    natsMsg *order = NULL;
    if (isPull && natsSubscription_Fetch(&batch, orders, 1, 2000, NULL) == NATS_OK) ship(batch.Msgs[0]);
    if (!isPull && natsSubscription_NextMsg(&order, orders, 2000) == NATS_OK) ship(order);
    natsMsgList_Destroy(&batch);
    natsMsg_Destroy(order);
  }
}
