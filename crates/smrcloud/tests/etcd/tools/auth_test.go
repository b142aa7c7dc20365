package tools

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"etcdsuites/store"
)

func TestUsersHaveTheRightsOfTheirRoles(t *testing.T) {
	authority := issue(t, nil)
	server := issue(t, authority)
	s := store.Fresh(t, store.Options{TLS: &store.TLS{Cert: server.certFile, Key: server.keyFile, ClientCA: authority.certFile}})
	connect := func(certified string, config clientv3.Config) *clientv3.Client {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{issueTo(t, authority, certified).Certificate}}
		config.TLS.RootCAs.AddCert(authority.Leaf)
		client, err := clientv3.New(config)
		store.Check(t, err)
		t.Cleanup(func() { client.Close() })
		return client
	}
	ctx, config := store.Context(t), store.Config(s)
	config.Username, config.Password = "ann", "example"
	root := connect("root", store.Config(s))
	enableUsers(t, root)
	ann, stranger := connect("", config), connect("", clientv3.Config{Endpoints: s.Endpoints(), Token: "unknown", Logger: config.Logger})

	t.Run("a certificate names a user, unless there is a token", func(t *testing.T) {
		put(t, connect("ann", store.Config(s)), "ann/a", "1")
		requireEqual(t, errorOf(connect("", store.Config(s)).UserList(ctx)), rpctypes.ErrUserEmpty)
		requireEqual(t, errorOf(connect("eve", store.Config(s)).Get(ctx, "ann/a")), rpctypes.ErrPermissionDenied)
		requireEqual(t, errorOf(connect("root", config).Get(ctx, "b", clientv3.WithSerializable())), rpctypes.ErrPermissionDenied)
	})
	t.Run("large values pass", func(t *testing.T) {
		value := text(1100 << 10)
		revision := put(t, ann, "ann/large", value)
		requireEqual(t, string(get(t, ann, "ann/l", clientv3.WithPrefix()).Kvs[0].Value) == value, true)
		requireEqual(t, len(nextEvents(t, ann.Watch(ctx, "ann/large", clientv3.WithRev(revision)))[0].Kv.Value), len(value))
		requireEqual(t, errorOf(ann.Put(ctx, "large", value)), rpctypes.ErrPermissionDenied)
	})
	t.Run("each caller of a crowd keeps its own rights", func(t *testing.T) {
		callForEach(t, 192, 192, func(ctx context.Context, i int) error {
			client := []*clientv3.Client{root, ann, stranger}[i%3]
			want := []error{nil, rpctypes.ErrPermissionDenied, rpctypes.ErrInvalidAuthToken}[i%3]
			if written, read := errorOf(client.Put(ctx, "b", "")), errorOf(client.Get(ctx, "b")); written != want || read != want {
				return fmt.Errorf("got %v and %v, want %v", written, read, want)
			}
			return nil
		})
	})
	t.Run("a lock passes to a user that waits", func(t *testing.T) {
		put(t, root, "ann/door/first", "")
		locked := make(chan error, 1)
		go func() {
			locked <- errorOf(v3lockpb.NewLockClient(ann.ActiveConnection()).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("ann/door")}))
		}()
		store.Until(t, "she waits", func() bool { return get(t, ann, "ann/door/", clientv3.WithPrefix()).Count == 2 })
		store.Check(t, errorOf(root.Delete(ctx, "ann/door/first")))
		store.Check(t, <-locked)
	})
	t.Run("maintenance needs a user or root", func(t *testing.T) {
		url := s.Endpoints()[0]
		for client, want := range map[*clientv3.Client][2]string{
			stranger: {"invalid auth token", "invalid auth token"}, ann: {"<nil>", "permission denied"}, root: {"<nil>", "<nil>"},
		} {
			for i, err := range []error{errorOf(client.Status(ctx, url)), errorOf(client.AlarmList(ctx))} {
				requireText(t, fmt.Sprint(i, err), want[0])
			}
			file, saved := client.Snapshot(ctx)
			if saved == nil {
				saved = errorOf(io.ReadAll(file))
			}
			disarmed := errorOf(client.AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: 1, Alarm: 1}))
			for i, err := range []error{saved, disarmed, errorOf(client.HashKV(ctx, url, 0)), errorOf(client.Defragment(ctx, url))} {
				requireText(t, fmt.Sprint(i, err), want[1])
			}
		}
	})
	t.Run("a token holds at each gateway until the password changes", func(t *testing.T) {
		if store.UnderTest() == "etcd" {
			t.Skip("etcd has no gateways")
		}
		login, err := stranger.Authenticate(ctx, "ann", "example")
		store.Check(t, err)
		_, url := store.AddGateway(s)
		holder := connect("", clientv3.Config{Endpoints: []string{url}, Token: login.Token, Logger: config.Logger})
		get(t, holder, "ann/a", clientv3.WithSerializable())
		store.Check(t, errorOf(root.UserChangePassword(ctx, "ann", strings.Repeat("x", 72))))
		requireEqual(t, errorOf(holder.Get(ctx, "ann/a")), rpctypes.ErrInvalidAuthToken)
	})
}

func TestOnlyAnUnusedTokenExpires(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes ten minutes")
	}
	t.Parallel()
	s := store.Fresh(t, store.Options{})
	enableUsers(t, store.Client(t, s))
	logIn := func() *clientv3.Client {
		login, err := store.Client(t, s).Authenticate(store.Context(t), "ann", "example")
		store.Check(t, err)
		config := store.Config(s)
		config.Token = login.Token
		client, err := clientv3.New(config)
		store.Check(t, err)
		t.Cleanup(func() { client.Close() })
		return client
	}
	used, unused := logIn(), logIn()
	// Asking whether a token has expired would be a use.
	for range 21 {
		time.Sleep(30 * time.Second)
		get(t, used, "ann/a")
	}
	requireEqual(t, errorOf(unused.Get(store.Context(t), "ann/a")), rpctypes.ErrInvalidAuthToken)
}

// enableUsers adds root without a password, and ann for the keys below "ann/".
func enableUsers(t *testing.T, client *clientv3.Client) {
	ctx := store.Context(t)
	store.Check(t, errorOf(client.UserAddWithOptions(ctx, "root", "", &clientv3.UserAddOptions{NoPassword: true})))
	store.Check(t, errorOf(client.UserGrantRole(ctx, "root", "root")))
	store.Check(t, errorOf(client.UserAdd(ctx, "ann", "example")))
	store.Check(t, errorOf(client.RoleAdd(ctx, "own")))
	store.Check(t, errorOf(client.RoleGrantPermission(ctx, "own", "ann/", "ann0", clientv3.PermissionType(clientv3.PermReadWrite))))
	store.Check(t, errorOf(client.UserGrantRole(ctx, "ann", "own")))
	store.Check(t, errorOf(client.AuthEnable(ctx)))
}

func errorOf(_ any, err error) error { return err }
