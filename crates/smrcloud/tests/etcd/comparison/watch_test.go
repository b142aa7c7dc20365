package comparison

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdsuites/store"
)

// watches creates watchers on one stream, writes, cancels a watcher and writes again.
func (c *comparison) watches(requests ...*pb.WatchCreateRequest) {
	ctx, cancel := context.WithTimeout(c.t.Context(), store.Timeout)
	defer cancel()
	want, got := c.reference.openWatch(ctx), c.subject.openWatch(ctx)
	description := fmt.Sprintf("at revision %d, compacted at %d, the watches", c.revision, c.compacted)
	for _, request := range requests {
		c.sent++
		description += " " + show(toObject(request))
		want.create(request)
		got.create(request)
	}
	write := func() {
		// These puts pass every start revision, so they must not be denied. etcd reports no progress before that.
		user := c.become("root")
		c.send(&pb.PutRequest{Key: []byte("a"), Value: c.value()})
		c.send(&pb.PutRequest{Key: []byte("b/1"), Value: c.value()})
		c.become(user)
		c.send(c.txn(1, true))
		c.send(c.deleteRange())
		want.catchUp(c.revision)
		got.catchUp(c.revision)
	}
	write()
	id := c.Int64N(3)
	want.cancel(id)
	got.cancel(id)
	write()
	if want.Error != "" {
		c.t.Fatalf("ETCD_SEED=%d: %s failed on the reference: %s", c.seed, description, want.Error)
	}
	c.compare(fmt.Sprintf("%s, and the cancellation of %d", description, id), want.transcript, got.transcript)
}

// jsonWatch watches a single event, so that batching cannot differ.
func (c *comparison) jsonWatch() {
	c.send(&pb.PutRequest{Key: []byte("c"), Value: c.value()})
	create := &pb.WatchCreateRequest{Key: []byte("c"), StartRevision: c.revision, PrevKv: c.oneIn(2)}
	c.sendBy((*peer).viaJSON, "JSON", &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
}

// transcript is the part of a stream's responses that does not depend on timing.
type transcript struct {
	Created  []object
	Watchers []*watcher
	Error    string
}

type watcher struct {
	Events   []object
	Canceled object
}

type watchStream struct {
	transcript
	stream    pb.Watch_WatchClient
	responses chan *pb.WatchResponse
	failure   error // set before responses is closed
	byID      map[int64]*watcher
	complete  map[int64]int64 // by watch id, the last revision of the last response that was no fragment
	progress  int64
}

func (p *peer) openWatch(ctx context.Context) *watchStream {
	stream, err := pb.NewWatchClient(p.conn).Watch(ctx)
	store.Check(p.t, err)
	w := &watchStream{stream: stream, responses: make(chan *pb.WatchResponse), byID: map[int64]*watcher{}, complete: map[int64]int64{}}
	go func() {
		defer close(w.responses)
		for {
			var response *pb.WatchResponse
			if response, w.failure = stream.Recv(); w.failure != nil {
				return
			}
			select {
			case w.responses <- response:
			case <-ctx.Done():
			}
		}
	}()
	return w
}

func (w *watchStream) create(request *pb.WatchCreateRequest) {
	w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}})
	for before := len(w.Created); len(w.Created) == before && w.Error == ""; {
		w.receive()
	}
}

func (w *watchStream) cancel(id int64) {
	w.requestCancel(id)
	for w.byID[id] != nil && w.byID[id].Canceled == nil && w.Error == "" {
		w.receive()
	}
}

// catchUp receives until a progress response covers the revision. It repeats the request, because etcd
// drops it while a watcher lags.
func (w *watchStream) catchUp(revision int64) {
	for quiet := true; w.progress < revision && w.hasWatchers() && w.Error == ""; quiet = !w.receive() {
		if quiet {
			// etcd counts a compacted watcher as lagging until the client cancels it.
			for id, watcher := range w.byID {
				if watcher.Canceled["compact_revision"] != nil {
					w.requestCancel(id)
				}
			}
			w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
		}
	}
}

func (w *watchStream) hasWatchers() bool {
	for _, watcher := range w.Watchers {
		if watcher.Canceled == nil {
			return true
		}
	}
	return false
}

func (w *watchStream) requestCancel(id int64) {
	w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}})
}

// receive records one response, and returns false if none arrives soon.
func (w *watchStream) receive() bool {
	select {
	case response, open := <-w.responses:
		if open {
			w.record(response)
		} else {
			w.Error = w.failure.Error()
		}
		return true
	case <-time.After(20 * time.Millisecond):
		return false
	}
}

func (w *watchStream) record(response *pb.WatchResponse) {
	id, events := response.WatchId, response.Events
	switch target := w.byID[id]; {
	case response.Created:
		w.Created = append(w.Created, normalize(nil, toObject(response)))
		if !response.Canceled {
			w.byID[id] = &watcher{}
			w.Watchers = append(w.Watchers, w.byID[id])
		}
	case id == -1 && len(events) == 0:
		w.progress = response.GetHeader().GetRevision()
	case target == nil:
		w.Error = fmt.Sprintf("a response has the unknown watch id %d", id)
	case response.Canceled && target.Canceled == nil:
		target.Canceled = normalize(nil, toObject(response))
	case len(events) > 0:
		if events[0].GetKv().GetModRevision() <= w.complete[id] || target.Canceled != nil {
			w.Error = fmt.Sprintf("watcher %d got events after their revision was complete, or after its cancellation", id)
		}
		if !response.Fragment {
			w.complete[id] = events[len(events)-1].GetKv().GetModRevision()
		}
		for _, event := range events {
			target.Events = append(target.Events, toObject(event))
		}
	}
}
