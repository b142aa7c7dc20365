package smrcloud

import (
	"fmt"
	"strings"
	"testing"
)

func sell(app *Application) *Command {
	return Handle(app, "sell", func(*Context, struct{}) (string, error) { return OK, nil })
}

func TestAnAllowWithoutARoleIsRefused(t *testing.T) {
	for _, visitors := range []Visitors{{}, Roles(), Roles("clerk", "")} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, `the command "sell" must allow`) {
					t.Errorf("%v: got %s", visitors, got)
				}
			}()
			sell(NewNonAtomic("test")).Allow(visitors)
		}()
	}
}
