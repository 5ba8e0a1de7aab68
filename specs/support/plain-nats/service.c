// The patterns c-request and c-pull, with the C client's default options. See bench/patterns/program.mjs.
#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>

#define WORK_MS 50

static void check(natsStatus status) {
  if (status == NATS_OK) return;
  nats_PrintLastErrorStack(stderr);
  exit(1);
}

static void record(const char *event, const char *id) {
  printf("{\"event\":\"%s\",\"at\":%lld,\"id\":\"%s\"}\n", event, (long long)nats_Now(), id);
  fflush(stdout);
}

static void reply(natsConnection *nats, natsSubscription *subscription, natsMsg *request, void *closure) {
  char text[512];
  nats_Sleep(WORK_MS);
  snprintf(text, sizeof text, "%s %s", natsMsg_GetData(request), getenv("HOSTNAME"));
  natsConnection_PublishString(nats, natsMsg_GetReply(request), text);
  natsMsg_Destroy(request);
}

int main(void) {
  natsOptions *options;
  natsConnection *nats;
  natsSubscription *requests, *jobs;
  jsCtx *js;
  jsSubOptions consumer;
  check(natsOptions_Create(&options));
  check(natsOptions_SetURL(options, getenv("NATS_URL")));
  check(natsOptions_SetCustomInboxPrefix(options, getenv("NATS_INBOX_PREFIX")));
  if (getenv("NATS_CREDS")) check(natsOptions_SetUserCredentialsFromFiles(options, getenv("NATS_CREDS"), NULL));
  check(natsConnection_Connect(&nats, options));
  check(natsConnection_JetStream(&js, nats, NULL));
  check(jsSubOptions_Init(&consumer));
  consumer.Stream = "JOBS";
  consumer.Consumer = "c-pull";
  check(js_PullSubscribe(&jobs, js, "jobs.c-pull", "c-pull", NULL, &consumer, NULL));
  check(natsConnection_QueueSubscribe(&requests, nats, "ask.c-request", "q", reply, NULL));
  record("connected", "");
  while (!natsConnection_IsClosed(nats)) {
    natsMsgList batch;
    natsStatus status = natsSubscription_Fetch(&batch, jobs, 1, 5000, NULL);
    nats_Sleep(WORK_MS);
    if (status != NATS_OK) continue;
    record("handled", natsMsg_GetData(batch.Msgs[0]));
    natsMsg_Ack(batch.Msgs[0], NULL);
    natsMsgList_Destroy(&batch);
  }
  record("closed", "");
}
