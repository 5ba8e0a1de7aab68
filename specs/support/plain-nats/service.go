// The patterns go-request, go-object and go-pull, with the Go client's default options. See bench/patterns/program.mjs.
package main

import (
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go"
)

const work = 50 * time.Millisecond

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	self := os.Getenv("HOSTNAME")
	options := []nats.Option{nats.CustomInboxPrefix(os.Getenv("NATS_INBOX_PREFIX"))}
	if creds := os.Getenv("NATS_CREDS"); creds != "" {
		options = append(options, nats.UserCredentials(creds))
	}
	nc := must(nats.Connect(os.Getenv("NATS_URL"), options...))
	js := must(nc.JetStream())
	files := must(js.ObjectStore("files"))
	jobs := must(js.PullSubscribe("jobs.go-pull", "go-pull", nats.Bind("JOBS", "go-pull")))

	must(nc.QueueSubscribe("ask.go-request", "q", func(request *nats.Msg) {
		time.Sleep(work)
		request.Respond(fmt.Appendf(nil, "%s %s", request.Data, self))
	}))
	must(nc.QueueSubscribe("ask.go-object", "q", func(request *nats.Msg) {
		go func() {
			files.PutBytes(string(request.Data), request.Data)
			stored, _ := files.GetBytes(string(request.Data))
			request.Respond(fmt.Appendf(nil, "%s %s", stored, self))
		}()
	}))
	fmt.Printf(`{"event":"connected","at":%d}`+"\n", time.Now().UnixMilli())
	for !nc.IsClosed() {
		messages, _ := jobs.Fetch(1)
		time.Sleep(work)
		for _, job := range messages {
			fmt.Printf(`{"event":"handled","at":%d,"id":"%s"}`+"\n", time.Now().UnixMilli(), job.Data)
			job.Ack()
		}
	}
	fmt.Printf(`{"event":"closed","at":%d}`+"\n", time.Now().UnixMilli())
}
