package smrcloud

import (
	"fmt"
	"slices"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// signInFirst is also the text of the host's refusal, which a gateway answers with 401.
const signInFirst Refusal = "only users who have signed in may use this"

// User is a user who has signed in, or an API key, as the replicas have verified it.
type User struct {
	// ID equals [Context.Caller]. As the key of a table, use its hexadecimal digits.
	ID [32]byte
	// Roles are sorted.
	Roles []string
	// Claims are those of the token that the description lists.
	Claims map[string]any
}

// User returns the user of the command. An anonymous visitor, a timer, and a client with a key of its own
// have none.
func (c *Context) User() (user User, ok bool) {
	given := c.start().User
	if given == nil {
		return User{}, false
	}
	user = User{ID: [32]byte(given.Id), Roles: slices.Clone(given.Roles)}
	if err := jsonvalue.Unmarshal([]byte(given.Claims), &user.Claims); err != nil {
		panic(fmt.Sprintf("smrcloud: cannot read the claims of the user: %v", err))
	}
	return user, true
}

// RequireUser returns the user, or else a [Refusal] for the handler to return.
func (c *Context) RequireUser() (User, error) {
	if user, ok := c.User(); ok {
		return user, nil
	}
	return User{}, signInFirst
}

// Visitors are the callers from the web that [Command.Allow] or [Stream.Allow] admits.
type Visitors struct {
	kind  pb.Allow_Kind
	roles []string
}

// Anyone also admits visitors who have not signed in.
func Anyone() Visitors { return Visitors{kind: pb.Allow_ANYONE} }

// Users admits all users who have signed in, and all API keys.
func Users() Visitors { return Visitors{kind: pb.Allow_USERS} }

// Roles admits the users with one of these roles.
func Roles(roles ...string) Visitors { return Visitors{pb.Allow_ROLES, slices.Clone(roles)} }

func (a *Application) declareAllow(place string, visitors Visitors) *pb.Allow {
	a.requireNotStarted()
	if visitors.kind == pb.Allow_ROLES && (len(visitors.roles) == 0 || slices.Contains(visitors.roles, "")) {
		const expected = "Anyone, Users, or one or more Roles with a name"
		panic(fmt.Sprintf("smrcloud: %s must allow %s, not %q", place, expected, visitors.roles))
	}
	for _, role := range visitors.roles {
		requireText("role", role)
	}
	return &pb.Allow{Kind: visitors.kind, Roles: visitors.roles}
}
