package client

import (
	"net/http"
	"sync"
)

const receiptHeader = "Idempotency-Receipt"

// receipts are those of answers under keys that the client has made up. Each request returns the latest one.
type receipts struct {
	mutex sync.Mutex
	stack []string
}

func (r *receipts) keep(response http.Header) {
	if receipt := response.Get(receiptHeader); receipt != "" {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		r.stack = append(r.stack, receipt)
	}
}

func (r *receipts) returnIn(request http.Header) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if last := len(r.stack) - 1; last >= 0 {
		request.Set(receiptHeader, r.stack[last])
		r.stack = r.stack[:last]
	}
}
