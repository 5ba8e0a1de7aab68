// The usual patterns with the Go client. See specs/system/nats-clients.spec.ts.
package main

import (
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"
)

const wait = 10 * time.Second

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func show(pattern string, data []byte) { fmt.Printf("%s: %s\n", pattern, data) }

func main() {
	inbox := nats.CustomInboxPrefix(os.Getenv("NATS_INBOX_PREFIX"))
	nc := must(nats.Connect(os.Getenv("NATS_URL"), nats.UserCredentials(os.Getenv("NATS_CREDS")), inbox))
	js := must(nc.JetStream())

	must(js.Publish("orders.new", []byte("order")))
	order := must(must(js.PullSubscribe("", "worker", nats.Bind("ORDERS", "worker"))).Fetch(1))[0]
	check(order.AckSync())
	show("pull", order.Data)
	show("push", must(must(js.SubscribeSync("orders.new")).NextMsg(wait)).Data)
	show("named push", must(must(js.SubscribeSync("orders.new", nats.DeliverSubject("mine.orders"))).NextMsg(wait)).Data)

	cache := must(js.KeyValue("cache"))
	must(cache.PutString("key", "value"))
	show("bucket", must(cache.Get("key")).Value())
	show("watch", (<-must(cache.Watch("key")).Updates()).Value())

	answers := must(nc.SubscribeSync("mine.answers"))
	check(nc.PublishRequest("echo", "mine.answers", []byte("hello")))
	show("named reply", must(answers.NextMsg(wait)).Data)

	must(nc.Subscribe("front", func(request *nats.Msg) { check(nc.PublishRequest("echo", request.Reply, request.Data)) }))
	show("router", must(nc.Request("call.front", []byte("routed"), wait)).Data)

	files := must(js.ObjectStore("files"))
	must(files.PutBytes("a", make([]byte, 1_000_000)))
	must(files.PutString("a", "replaced"))
	show("object", must(files.GetBytes("a")))

	get := func(request *micro.Request) {
		if len(request.Data()) == 0 {
			check(request.Error("400", "no item", nil))
		} else {
			check(request.Respond([]byte("5")))
		}
	}
	endpoint := micro.Endpoint{Subject: "mine.prices", Handler: get}
	must(micro.AddService(nc, micro.Config{Name: "prices", Version: "1.0.0", Endpoint: endpoint}))
	must(nc.Request("mine.prices", nil, wait))
	show("service", must(nc.Request("mine.prices", []byte("tea"), wait)).Data)
}
