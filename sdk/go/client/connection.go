package client

import (
	"context"
	"net"
)

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return connection{conn}, nil
}

// connection reports its failure only to reads. A gateway may answer and close before a body ends, and
// net/http would drop that answer after a failed write.
type connection struct{ net.Conn }

func (c connection) Write(data []byte) (int, error) {
	_, _ = c.Conn.Write(data)
	return len(data), nil
}
