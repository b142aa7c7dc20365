package comparison

import (
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
)

// cheapHash is that of the password with bcrypt's lowest cost, in Base64.
const password, cheapHash = "example", "JDJhJDA0JGFiY2RlZmdoaWprbG1ub3BxcnN0dXV3ODRyaThyWmhnNzZNbFhkRWZXM2w4V3hNWng2ZGlT"

// users sends requests as random callers, while their accounts change.
func (c *comparison) users(requests int) {
	clear(c.errors)
	// etcd's search for permissions is not made for a range that ends before it begins.
	c.avoidsEmptyRanges = true
	end := c.sent + requests
	for c.sent < end {
		c.createAccounts()
		for last := min(end, c.sent+700); c.sent < last; {
			c.stepAsUser()
		}
		c.requireEqualStates()
		c.deleteAccounts()
	}
	c.t.Logf("with users, etcd refused these of %d requests: %v", requests, c.errors)
	expected := []error{
		rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty, rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthNotEnabled,
		rpctypes.ErrRootUserNotExist, rpctypes.ErrRootRoleNotExist, rpctypes.ErrUserNotFound, rpctypes.ErrRoleNotFound,
	}
	if !testing.Short() {
		expected = append(expected, rpctypes.ErrAuthFailed, rpctypes.ErrUserAlreadyExist, rpctypes.ErrRoleAlreadyExist,
			rpctypes.ErrRoleEmpty, rpctypes.ErrRoleNotGranted, rpctypes.ErrPermissionNotGranted, rpctypes.ErrInvalidAuthMgmt)
	}
	for _, err := range expected {
		if c.errors[err.Error()] == 0 {
			c.t.Errorf("no request made etcd answer %q", err)
		}
	}
}

func (c *comparison) createAccounts() {
	c.reference.tokens["stranger"], c.subject.tokens["stranger"] = "unknown", "unknown"
	c.send(&pb.AuthenticateRequest{Name: "root", Password: password})
	c.send(&pb.AuthEnableRequest{})
	for _, name := range []string{"ann", "bob", "root"} {
		c.send(&pb.AuthUserAddRequest{Name: name, Password: password})
		c.send(&pb.AuthUserChangePasswordRequest{Name: name, HashedPassword: cheapHash})
		c.send(&pb.AuthRoleAddRequest{Name: name})
		for range 6 {
			c.send(&pb.AuthRoleGrantPermissionRequest{Name: name, Perm: c.permission()})
		}
		c.send(&pb.AuthEnableRequest{})
		c.send(&pb.AuthUserGrantRoleRequest{User: name, Role: name})
	}
	c.send(&pb.AuthEnableRequest{})
	for _, name := range []string{"ann", "bob", "root"} {
		c.send(&pb.AuthenticateRequest{Name: name, Password: password})
	}
}

func (c *comparison) deleteAccounts() {
	c.become("root")
	c.send(&pb.AuthDisableRequest{})
	for _, name := range []string{"ann", "bob", "eve", "root"} {
		c.send(&pb.AuthRoleDeleteRequest{Role: name})
		c.send(&pb.AuthUserGetRequest{Name: name})
		c.send(&pb.AuthUserDeleteRequest{Name: name})
	}
}

func (c *comparison) stepAsUser() {
	c.become(pick(c.generator, "ann", "ann", "ann", "ann", "bob", "bob", "bob", "root", "", "stranger"))
	switch n := c.IntN(100); {
	case n < 2:
		c.watches(c.watch(), c.watch(), c.watch())
	case n < 4:
		c.lockOrElection()
	case n < 12:
		c.send(&pb.AuthenticateRequest{Name: c.account(), Password: pick(c.generator, password, password, "wrong")})
	case n < 30:
		c.become("root")
		fallthrough
	case n < 40:
		c.send(c.accountRequest())
	default:
		c.send(c.request())
	}
}

func (c *comparison) become(user string) (previous string) {
	previous, c.reference.user, c.subject.user = c.reference.user, user, user
	return previous
}

// accountRequest leaves the token of root valid.
func (c *comparison) accountRequest() proto.Message {
	g, user, role, permission := c.generator, c.account(), c.account(), c.permission()
	reply, _ := c.reference.invoke(&pb.AuthRoleGetRequest{Role: role})
	granted := reply.(*pb.AuthRoleGetResponse).Perm
	if len(granted) > 0 && c.oneIn(2) {
		known := pick(g, granted...)
		permission.Key, permission.RangeEnd = known.Key, known.RangeEnd
	}
	switch n := c.IntN(100); {
	case n < 20 && len(granted) < 12: // Beyond that, etcd's order of permissions with one key is arbitrary.
		return &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: pick(g, permission, permission, permission, nil)}
	case n < 28:
		return &pb.AuthRoleRevokePermissionRequest{Role: role, Key: permission.Key, RangeEnd: permission.RangeEnd}
	case n < 38:
		return &pb.AuthUserGrantRoleRequest{User: user, Role: role}
	case n < 46:
		return &pb.AuthUserRevokeRoleRequest{Name: user, Role: role}
	case n < 52:
		return &pb.AuthRoleAddRequest{Name: role}
	case n < 54:
		return pick[proto.Message](g, &pb.AuthRoleDeleteRequest{Role: role}, &pb.AuthUserDeleteRequest{Name: user})
	case n < 59:
		return &pb.AuthUserAddRequest{
			Name: user, Password: pick(g, password, strings.Repeat("x", 73)), Options: &authpb.UserAddOptions{NoPassword: c.oneIn(2)},
		}
	case n < 63 && user != "root":
		return &pb.AuthUserChangePasswordRequest{Name: user, HashedPassword: pick(g, cheapHash, cheapHash, cheapHash, "")}
	}
	return pick[proto.Message](g, &pb.AuthUserGetRequest{Name: user}, &pb.AuthRoleGetRequest{Role: role},
		&pb.AuthUserListRequest{}, &pb.AuthRoleListRequest{}, &pb.AuthStatusRequest{}, &pb.AuthEnableRequest{})
}

// account names a user or a role.
func (g *generator) account() string { return pick(g, "ann", "ann", "bob", "bob", "eve", "root", "") }

func (g *generator) permission() *authpb.Permission {
	key, end := g.span()
	return &authpb.Permission{PermType: authpb.Permission_Type(g.enum(3)), Key: key, RangeEnd: end}
}
