// `etcd-client ENDPOINT...`: etcd's Go client, driven by clients.ts. It reads lines of
// "ID set|get KEY VALUE", and prints "ok ID" or "failed ID" for each. It also prints "event KEY"
// for each event of a watch that starts on the first endpoint.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const (
	callTimeout    = 10 * time.Second
	attemptTimeout = 3 * time.Second
	retryDelay     = 50 * time.Millisecond
)

// With this context, a member that has no leader rejects calls and ends watches instead of hanging.
var withLeader = clientv3.WithRequireLeader(context.Background())

// The Go client leaves retrying a write to its caller. Earlier attempts keep running, so that a
// slow one can still succeed.
func retry(attempt func(context.Context) error) string {
	ctx, cancel := context.WithTimeout(withLeader, callTimeout)
	defer cancel()
	results := make(chan error, callTimeout/retryDelay+1)
	for ctx.Err() == nil {
		go func() { results <- attempt(ctx) }()
		select {
		case err := <-results:
			if err == nil {
				return "ok"
			}
			time.Sleep(retryDelay)
		case <-time.After(attemptTimeout):
		}
	}
	return "failed"
}

func call(client *clientv3.Client, id, operation, key, value string) {
	fmt.Println(retry(func(ctx context.Context) (err error) {
		if operation == "set" {
			_, err = client.Put(ctx, key, value)
		} else {
			_, err = client.Get(ctx, key)
		}
		return err
	}), id)
}

// Reopens the watch until it lands on firstMember. After that, it resumes on any member.
func watch(client *clientv3.Client, firstMember uint64) {
	for next := int64(0); ; time.Sleep(retryDelay) {
		ctx, cancel := context.WithCancel(withLeader)
		responses := client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithCreatedNotify(),
			clientv3.WithRev(next))
		for response := range responses {
			if next == 0 {
				if response.Header.MemberId != firstMember {
					break
				}
				next = response.Header.Revision + 1
				fmt.Println("ready")
			}
			for _, event := range response.Events {
				fmt.Println("event", string(event.Kv.Key))
				next = event.Kv.ModRevision + 1
			}
		}
		cancel()
	}
}

func main() {
	// kube-apiserver uses these times. By default, the client sends no keep-alives.
	client, err := clientv3.New(clientv3.Config{
		Endpoints:            os.Args[1:],
		DialTimeout:          20 * time.Second,
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	status, err := client.Status(withLeader, os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	go watch(client, status.Header.MemberId)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		go call(client, words[0], words[1], words[2], words[3])
	}
}
