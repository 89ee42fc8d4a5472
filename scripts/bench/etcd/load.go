// The load of `npm run bench -- etcd`: calls of etcd's Go client, or of each system's HTTP API.
// It prints the line "start" when its watches and leases are set up, and then its result as one
// line of JSON. The first call that fails, or has a wrong answer, ends it with exit code 1.
package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"net/http"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const (
	connectionsMax = 12
	fillKeysMax    = 50
	fillBytesMax   = 512 * 1024
	keysPerPage    = 500
	// How long the last events may take after the last put.
	eventTimeout = 30 * time.Second
)

var (
	endpoints  = flag.String("endpoints", "", "host:port of each node; one caller takes the first")
	operation  = flag.String("operation", "put", "the name of the work")
	callers    = flag.Int("callers", 64, "callers, each with one call at a time")
	seconds    = flag.Float64("seconds", 3, "how long to call")
	valueBytes = flag.Int("valueBytes", 256, "size of a value")
	keys       = flag.Int("keys", 10000, "number of keys")
	watches    = flag.Int("watches", 0, "number of watches")
	prefix     = flag.String("prefix", "/keys/", "prefix of the keys")
	isText     = flag.Bool("text", false, "values are text, as JSON needs them")

	ctx     = context.Background()
	clients []*clientv3.Client
	value   string
)

type result struct {
	// Of calls; for a list, of keys; for a fan-out, of events.
	Count   int     `json:"count"`
	Seconds float64 `json:"seconds"`
	P99Ms   float64 `json:"p99Ms"`
	// The calls that ended in each second.
	BySecond []int `json:"bySecond"`
	// Of this program.
	LoadCpuSeconds float64 `json:"loadCpuSeconds"`
}

var operations = map[string]func() result{
	"fill": fill, "put": put, "get": get, "txn": txn, "keep-alive": keepAlive, "list": list,
	"idle-watches": idleWatches, "fan-out": fanOut, "http-put": httpPut, "http-get": httpGet,
	"gateway-put": gatewayPut, "gateway-get": gatewayGet,
}

func main() {
	log.SetFlags(0)
	flag.Parse()
	run, isKnown := operations[*operation]
	expect(isKnown, "unknown operation")
	random := make([]byte, *valueBytes)
	rand.Read(random)
	value = string(random)
	if *isText {
		value = base64.RawURLEncoding.EncodeToString(random)[:*valueBytes]
	}
	if !strings.HasPrefix(*operation, "http-") && !strings.HasPrefix(*operation, "gateway-") {
		connect()
	}
	check(json.NewEncoder(os.Stdout).Encode(run()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func expect(condition bool, otherwise string) {
	if !condition {
		log.Fatal(otherwise)
	}
}

func endpoint(n int) string {
	all := strings.Split(*endpoints, ",")
	return all[n%len(all)]
}

func connect() {
	for n := 0; n < connectionsMax && (n < *callers || n < *watches); n++ {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint(n)}})
		check(err)
		clients = append(clients, c)
	}
}

func client(n int) *clientv3.Client { return clients[n%len(clients)] }

func key(n int) string { return fmt.Sprintf("%s%08d", *prefix, n) }

func randomKey() string { return key(rand.Intn(*keys)) }

func cpuSeconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}

// measure lets every caller repeat `call` for as long as `goesOn` says.
func measure(goesOn func(elapsed time.Duration) bool, call func(caller int)) result {
	var mutex sync.Mutex
	var group sync.WaitGroup
	var latencies []time.Duration
	var bySecond []int
	fmt.Println("start")
	start, cpuBefore := time.Now(), cpuSeconds()
	for caller := 0; caller < *callers; caller++ {
		group.Add(1)
		go func(caller int) {
			defer group.Done()
			for sent := time.Duration(0); goesOn(sent); {
				call(caller)
				ended := time.Since(start)
				mutex.Lock()
				latencies = append(latencies, ended-sent)
				for len(bySecond) <= int(ended.Seconds()) {
					bySecond = append(bySecond, 0)
				}
				bySecond[int(ended.Seconds())]++
				mutex.Unlock()
				sent = ended
			}
		}(caller)
	}
	group.Wait()
	elapsed, cpu := time.Since(start), cpuSeconds()-cpuBefore
	sort.Slice(latencies, func(a, b int) bool { return latencies[a] < latencies[b] })
	p99 := latencies[len(latencies)*99/100]
	return result{len(latencies), elapsed.Seconds(), p99.Seconds() * 1000, bySecond, cpu}
}

func hasTime(elapsed time.Duration) bool { return elapsed.Seconds() < *seconds }

func fill() result {
	keysPerFill := int64(fillBytesMax / len(value))
	if keysPerFill > fillKeysMax {
		keysPerFill = fillKeysMax
	}
	var claimed, next int64
	hasKeys := func(time.Duration) bool {
		return atomic.AddInt64(&claimed, keysPerFill)-keysPerFill < int64(*keys)
	}
	return measure(hasKeys, func(caller int) {
		end := int(atomic.AddInt64(&next, keysPerFill))
		var puts []clientv3.Op
		for n := end - int(keysPerFill); n < end && n < *keys; n++ {
			puts = append(puts, clientv3.OpPut(key(n), value))
		}
		_, err := client(caller).Txn(ctx).Then(puts...).Commit()
		check(err)
	})
}

func put() result {
	return measure(hasTime, func(caller int) {
		_, err := client(caller).Put(ctx, randomKey(), value)
		check(err)
	})
}

func get() result {
	return measure(hasTime, func(caller int) {
		answer, err := client(caller).Get(ctx, randomKey())
		check(err)
		expect(len(answer.Kvs) == 1 && len(answer.Kvs[0].Value) == len(value), "a get lacks its value")
	})
}

// txn updates a key for each caller, with the request that the API server of Kubernetes sends.
func txn() result {
	revisions := make([]int64, *callers)
	for caller := range revisions {
		answer, err := client(caller).Put(ctx, key(caller), value)
		check(err)
		revisions[caller] = answer.Header.Revision
	}
	return measure(hasTime, func(caller int) {
		name := key(caller)
		answer, err := client(caller).Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(name), "=", revisions[caller])).
			Then(clientv3.OpPut(name, value)).
			Else(clientv3.OpGet(name)).
			Commit()
		check(err)
		expect(answer.Succeeded, "the compare of a transaction has failed")
		revisions[caller] = answer.Header.Revision
	})
}

func keepAlive() result {
	leases := make([]clientv3.LeaseID, *callers)
	for caller := range leases {
		answer, err := client(caller).Grant(ctx, 60)
		check(err)
		leases[caller] = answer.ID
	}
	return measure(hasTime, func(caller int) {
		_, err := client(caller).KeepAliveOnce(ctx, leases[caller])
		check(err)
	})
}

// list reads pages at the revision of the first, as Kubernetes does. It finishes a list that it has
// begun, since the time for a page depends on its position. It takes one caller.
func list() result {
	from, revision, listed, lists := *prefix, int64(0), 0, 0
	goesOn := func(elapsed time.Duration) bool { return listed > 0 || hasTime(elapsed) }
	measured := measure(goesOn, func(caller int) {
		page, err := client(caller).Get(ctx, from, clientv3.WithRev(revision),
			clientv3.WithRange(clientv3.GetPrefixRangeEnd(*prefix)), clientv3.WithLimit(keysPerPage))
		check(err)
		listed += len(page.Kvs)
		if revision == 0 {
			revision = page.Header.Revision
		}
		if page.More {
			from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
			return
		}
		expect(listed == *keys, "a list has the wrong number of keys")
		from, revision, listed, lists = *prefix, 0, 0, lists+1
	})
	measured.Count = lists * *keys
	return measured
}

// watch opens the watches, and returns the counter of their events.
func watch(prefixOf func(n int) string) *int64 {
	var events int64
	for n := 0; n < *watches; n++ {
		responses := client(n).Watch(ctx, prefixOf(n), clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		expect((<-responses).Created, "a watch was refused")
		go func() {
			for response := range responses {
				check(response.Err())
				atomic.AddInt64(&events, int64(len(response.Events)))
			}
		}()
	}
	return &events
}

func idleWatches() result {
	events := watch(func(n int) string { return fmt.Sprintf("/idle/%d/", n) })
	measured := put()
	expect(atomic.LoadInt64(events) == 0, "an idle watch has received an event")
	return measured
}

// fanOut ends when every watch has received every put. Its p99 is that of the puts.
func fanOut() result {
	events := watch(func(int) string { return *prefix })
	start, cpuBefore := time.Now(), cpuSeconds()
	measured := put()
	measured.Count *= *watches
	for end := time.Now().Add(eventTimeout); atomic.LoadInt64(events) < int64(measured.Count); {
		expect(time.Now().Before(end), "events are missing")
		time.Sleep(time.Millisecond)
	}
	measured.Seconds, measured.LoadCpuSeconds = time.Since(start).Seconds(), cpuSeconds()-cpuBefore
	return measured
}

var httpClient = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}}

// measureHTTP repeats a request whose answer has a value of that length, or none if it is 0. It
// parses no JSON, since that would take more CPU time for a large value than the servers need.
func measureHTTP(valueLength int, send func(origin string) (*http.Response, error)) result {
	bodies := make([]bytes.Buffer, *callers)
	return measure(hasTime, func(caller int) {
		response, err := send("http://" + endpoint(caller))
		check(err)
		defer response.Body.Close()
		body := &bodies[caller]
		body.Reset()
		_, err = body.ReadFrom(response.Body)
		check(err)
		if response.StatusCode != http.StatusOK {
			log.Fatalf("%s: %s", response.Status, body)
		}
		_, rest, _ := bytes.Cut(body.Bytes(), []byte(`"value":"`))
		answered, _, _ := bytes.Cut(rest, []byte(`"`))
		expect(len(answered) == valueLength, "an answer has the wrong value")
	})
}

func post(url string, body string) (*http.Response, error) {
	return httpClient.Post(url, "application/json", strings.NewReader(body))
}

func httpPut() result {
	return measureHTTP(0, func(origin string) (*http.Response, error) {
		return post(origin+"/set", `{"key":"`+randomKey()+`","value":"`+value+`"}`)
	})
}

func httpGet() result {
	return measureHTTP(len(value), func(origin string) (*http.Response, error) {
		return httpClient.Get(origin + "/get?key=" + randomKey())
	})
}

// etcd's HTTP API is its gRPC gateway, which has keys and values in base64.
func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func gatewayPut() result {
	encoded := encode(value)
	return measureHTTP(0, func(origin string) (*http.Response, error) {
		return post(origin+"/v3/kv/put", `{"key":"`+encode(randomKey())+`","value":"`+encoded+`"}`)
	})
}

func gatewayGet() result {
	return measureHTTP(len(encode(value)), func(origin string) (*http.Response, error) {
		return post(origin+"/v3/kv/range", `{"key":"`+encode(randomKey())+`"}`)
	})
}
