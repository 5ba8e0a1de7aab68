// The usual patterns with the C client. See specs/system/nats-clients.spec.ts.
#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>

#define WAIT_MS 10000

static void check(natsStatus status) {
  if (status == NATS_OK) return;
  nats_PrintLastErrorStack(stderr);
  exit(1);
}

static void show(const char *pattern, natsMsg *message) { printf("%s: %s\n", pattern, natsMsg_GetData(message)); }

static void showNext(const char *pattern, natsSubscription *subscription) {
  natsMsg *message;
  check(natsSubscription_NextMsg(&message, subscription, WAIT_MS));
  show(pattern, message);
}

static void route(natsConnection *nats, natsSubscription *subscription, natsMsg *request, void *closure) {
  check(natsConnection_PublishRequestString(nats, "echo", natsMsg_GetReply(request), natsMsg_GetData(request)));
}

int main(void) {
  natsOptions *options;
  natsConnection *nats;
  natsSubscription *subscription;
  jsCtx *js;
  check(natsOptions_Create(&options));
  check(natsOptions_SetURL(options, getenv("NATS_URL")));
  check(natsOptions_SetUserCredentialsFromFiles(options, getenv("NATS_CREDS"), NULL));
  check(natsOptions_SetCustomInboxPrefix(options, getenv("NATS_INBOX_PREFIX")));
  check(natsConnection_Connect(&nats, options));
  check(natsConnection_JetStream(&js, nats, NULL));

  jsSubOptions consumer;
  natsMsgList orders;
  check(js_Publish(NULL, js, "orders.new", "order", 5, NULL, NULL));
  check(js_PullSubscribe(&subscription, js, "orders.new", "worker", NULL, NULL, NULL));
  check(natsSubscription_Fetch(&orders, subscription, 1, WAIT_MS, NULL));
  check(natsMsg_AckSync(orders.Msgs[0], NULL, NULL));
  show("pull", orders.Msgs[0]);
  check(js_SubscribeSync(&subscription, js, "orders.new", NULL, NULL, NULL));
  showNext("push", subscription);
  check(jsSubOptions_Init(&consumer));
  consumer.Config.DeliverSubject = "mine.orders";
  check(js_SubscribeSync(&subscription, js, "orders.new", NULL, &consumer, NULL));
  showNext("named push", subscription);

  kvStore *cache;
  kvEntry *entry;
  kvWatcher *watcher;
  check(js_KeyValue(&cache, js, "cache"));
  check(kvStore_PutString(NULL, cache, "key", "value"));
  check(kvStore_Get(&entry, cache, "key"));
  printf("bucket: %s\n", kvEntry_ValueString(entry));
  check(kvStore_Watch(&watcher, cache, "key", NULL));
  check(kvWatcher_Next(&entry, watcher, WAIT_MS));
  printf("watch: %s\n", kvEntry_ValueString(entry));

  check(natsConnection_SubscribeSync(&subscription, nats, "mine.answers"));
  check(natsConnection_PublishRequestString(nats, "echo", "mine.answers", "hello"));
  showNext("named reply", subscription);

  natsMsg *reply;
  check(natsConnection_Subscribe(&subscription, nats, "front", route, NULL));
  check(natsConnection_RequestString(&reply, nats, "call.front", "routed", WAIT_MS));
  show("router", reply);
}
