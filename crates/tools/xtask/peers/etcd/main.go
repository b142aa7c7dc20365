// Command etcd writes to an etcd cluster in a closed loop. ../README.md describes its input and output.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// timeout limits the wait for an election, and for the last answers of a round.
const timeout = time.Minute

type load struct {
	connections []pb.KVClient
	records     int
	value       []byte
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: etcd RECORDS VALUE_BYTES ADDRESS...")
	}
	// With a heap this small, the collector would take processor time from the servers.
	debug.SetGCPercent(1000)
	number := func(index int) int { return must(strconv.Atoi(os.Args[index])) }
	writes := load{records: number(1), value: make([]byte, number(2))}
	members := os.Args[3:]
	leader := max(0, slices.IndexFunc(members, isLeader))
	for {
		var clients, connections, seconds int
		if _, err := fmt.Scan(&clients, &connections, &seconds); err != nil {
			return
		}
		for index := len(writes.connections); index < connections; index++ {
			connection := connect(members[(leader+index)%len(members)])
			writes.connections = append(writes.connections, pb.NewKVClient(connection))
		}
		writes.round(clients, connections, time.Duration(seconds)*time.Second)
	}
}

func connect(address string) *grpc.ClientConn {
	tls := grpc.WithTransportCredentials(must(credentials.NewClientTLSFromFile("certificate.pem", "")))
	wait := grpc.WithDefaultCallOptions(grpc.WaitForReady(true))
	return must(grpc.NewClient(address, tls, wait, grpc.WithNoProxy()))
}

func isLeader(address string) bool {
	connection := connect(address)
	defer connection.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	status := must(pb.NewMaintenanceClient(connection).Status(ctx, &pb.StatusRequest{}))
	return status.Leader == status.Header.MemberId
}

func (l load) round(clients, connections int, span time.Duration) {
	// A deadline in the context would cost the servers a timer for each write.
	defer time.AfterFunc(span+timeout, func() { log.Fatal("etcd does not answer") }).Stop()
	latencies := make([][]time.Duration, clients)
	began := time.Now()
	var running sync.WaitGroup
	for client := range clients {
		connection := l.connections[client%connections]
		running.Go(func() { latencies[client] = l.writeUntil(connection, began.Add(span)) })
	}
	running.Wait()
	took := time.Since(began)
	all := slices.Concat(latencies...)
	slices.Sort(all)
	ms := func(percent int) float64 { return all[len(all)*percent/100].Seconds() * 1000 }
	fmt.Printf(`{"operations":%d,"seconds":%f,"p50_ms":%f,"p99_ms":%f}`+"\n",
		len(all), took.Seconds(), ms(50), ms(99))
}

func (l load) writeUntil(connection pb.KVClient, end time.Time) (latencies []time.Duration) {
	for sent := time.Now(); sent.Before(end); sent = time.Now() {
		key := fmt.Appendf(nil, "user%019d", rand.IntN(l.records))
		must(connection.Put(context.Background(), &pb.PutRequest{Key: key, Value: l.value}))
		latencies = append(latencies, time.Since(sent))
	}
	return latencies
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
