package smrtest

import (
	"encoding/hex"
	"fmt"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

// User is a user whom a test makes up. Its name determines its id.
type User struct {
	Name   string         `json:"name"`
	Roles  []string       `json:"roles"`
	Claims map[string]any `json:"claims"`
}

// AsUser makes later commands come from a user, so Allow applies to them. It returns the user's id.
func (s *Service) AsUser(user User) [32]byte {
	s.t.Helper()
	object, err := jsonvalue.Marshal(user)
	if err != nil {
		s.t.Fatalf("the user %q has no JSON form: %v", user.Name, err)
	}
	return s.asVisitor("!user " + string(object))
}

// AsAnonymous makes later commands come from a visitor without a login. It returns their caller.
func (s *Service) AsAnonymous(visitor uint8) [32]byte {
	s.t.Helper()
	return s.asVisitor(fmt.Sprintf("!anonymous %d", visitor))
}

func (s *Service) asVisitor(line string) [32]byte {
	s.t.Helper()
	id, err := hex.DecodeString(s.ask(line).Caller)
	if err != nil || len(id) != 32 {
		s.t.Fatalf("smrcloud try named no caller after %.200s", line)
	}
	return [32]byte(id)
}
