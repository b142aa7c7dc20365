package client

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
)

// tokenForm is that of RFC 6750, section 2.1.
var tokenForm = regexp.MustCompile(`^[\w.~+/-]+=*$`)

// WithToken returns a client that shares the connections of c, and sends a user's access token or an API key.
// It needs https unless the gateway is on this machine. A public gateway serves [Client.Invoke] and
// [Client.Subscribe].
func (c *Client) WithToken(token string) (*Client, error) {
	if token = strings.TrimSpace(token); !tokenForm.MatchString(token) {
		return nil, errors.New("the token is empty or malformed; give only the JWT or API key, without `Bearer`")
	}
	host := c.base.Hostname()
	isLoopback := strings.HasSuffix("."+strings.ToLower(host), ".localhost") || net.ParseIP(host).IsLoopback()
	if c.base.Scheme != "https" && !isLoopback {
		return nil, fmt.Errorf("the token would reach %s unencrypted; use a URL with https://", host)
	}
	return &Client{base: c.base, transport: c.transport, receipts: &receipts{}, token: &token}, nil
}

func (c *Client) roundTrip(request *http.Request) (*http.Response, error) {
	if c.token != nil {
		request.Header.Set("Authorization", "Bearer "+*c.token)
	}
	return c.transport.RoundTrip(request)
}
