package client

import (
	"fmt"
	"strings"
	"testing"
)

func TestATokenIsNeverShownAndLeavesTheMachineOnlyOverHTTPS(t *testing.T) {
	for _, c := range []struct{ url, token, want string }{
		{"https://shop.example", " s3cret\n", "<nil>"},
		{"http://localhost:1", "s3cret", "<nil>"},
		{"http://127.0.0.2", "s3cret", "<nil>"},
		{"http://[::1]:1", "s3cret", "<nil>"},
		{"https://shop.example", "", "malformed"},
		{"https://shop.example", "Bearer s3cret", "malformed"},
		{"https://shop.example", "s3cret\nmore", "malformed"},
		{"http://shop.example", "s3cret", "unencrypted"},
		{"http://127.0.0.1.example", "s3cret", "unencrypted"},
	} {
		anonymous, err := New(c.url)
		if err != nil {
			t.Fatal(err)
		}
		user, err := anonymous.WithToken(c.token)
		shown := fmt.Sprintf("%v %+v %#v", err, user, user)
		if !strings.Contains(fmt.Sprint(err), c.want) || strings.Contains(shown, "s3cret") {
			t.Errorf("%q: got %s", c, shown)
		}
	}
}
