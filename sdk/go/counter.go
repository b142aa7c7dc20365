package smrcloud

import "github.com/smrcloud/smrcloud/sdk/go/internal/pb"

// Counter is a number from 0 to 2^53 - 1.
type Counter struct{ container container }

// NewCounter declares a counter that starts at 0.
func NewCounter(app *Application, name string) *Counter {
	return &Counter{app.addContainer(&pb.Container{Name: name, Kind: pb.Container_COUNTER})}
}

// Add returns the new number. If that would leave the range, the counter is unchanged and ok is false.
func (c *Counter) Add(ctx *Context, amount int64) (count int64, ok bool) {
	result := c.container.ask(ctx, &pb.Operation{Operation: &pb.Operation_Count{Count: amount}})
	return int64(result.GetCount()), result.Count != nil
}

// Get returns the number. It does not count as a write.
func (c *Counter) Get(ctx *Context) int64 {
	count, _ := c.Add(ctx, 0)
	return count
}
