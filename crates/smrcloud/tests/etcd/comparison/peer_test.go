package comparison

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"etcdsuites/store"
)

// object is a JSON object. Replies of both forms are compared as such.
type object = map[string]any

// peer sends requests to one store, without the checks and retries of etcd's client.
type peer struct {
	t      *testing.T
	url    string
	conn   *grpc.ClientConn
	user   string            // the caller
	tokens map[string]string // the last one of each user
}

func connect(t *testing.T, s store.Store) *peer {
	url := s.Endpoints()[0]
	p := &peer{t: t, url: url, tokens: map[string]string{}}
	conn, err := grpc.NewClient(strings.TrimPrefix(url, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(p),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	store.Check(t, err)
	t.Cleanup(func() { conn.Close() })
	p.conn = conn
	return p
}

func (p *peer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if token, ok := p.tokens[p.user]; ok {
		return map[string]string{"token": token}, nil
	}
	return nil, nil
}

func (p *peer) RequireTransportSecurity() bool { return false }

// keepToken takes the token out of the reply to a login.
func (p *peer) keepToken(request proto.Message, reply object) object {
	if token, ok := reply["token"].(string); ok {
		p.tokens[request.(*pb.AuthenticateRequest).Name], reply["token"] = token, "a token"
	}
	return reply
}

func (p *peer) viaGRPC(request proto.Message) object {
	reply, err := p.invoke(request)
	if err != nil {
		return object{"code": status.Code(err).String(), "message": status.Convert(err).Message()}
	}
	return p.keepToken(request, toObject(reply))
}

// viaJSON adds the HTTP status to the reply. Of a watch, it also reads the second message.
func (p *peer) viaJSON(request proto.Message) object {
	ctx, cancel := context.WithTimeout(p.t.Context(), store.Timeout)
	defer cancel()
	_, path, _ := route(request)
	post, err := http.NewRequestWithContext(ctx, "POST", p.url+"/v3/"+path, bytes.NewReader(toJSON(request)))
	store.Check(p.t, err)
	if token, ok := p.tokens[p.user]; ok {
		post.Header.Set("Authorization", token)
	}
	response, err := http.DefaultClient.Do(post)
	if err != nil {
		return object{"message": err.Error()}
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(response.Body)
	next := func() (message object) {
		if err := decoder.Decode(&message); message == nil {
			return object{"message": fmt.Sprint("no JSON object: ", err)}
		}
		return message
	}
	reply := p.keepToken(request, next())
	reply["HTTP status"] = response.StatusCode
	if path == "watch" {
		reply["second message"] = next()
	}
	return reply
}

// lookUp returns the current entry of a key, or nil.
func (p *peer) lookUp(key []byte) *mvccpb.KeyValue {
	reply, _ := p.invoke(&pb.RangeRequest{Key: key})
	if kvs := reply.(*pb.RangeResponse).Kvs; len(kvs) > 0 {
		return kvs[0]
	}
	return nil
}

func (p *peer) invoke(request proto.Message) (proto.Message, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), store.Timeout)
	defer cancel()
	method, _, reply := route(request)
	return reply, p.conn.Invoke(ctx, "/"+method, request, reply)
}

func route(request proto.Message) (method, path string, reply proto.Message) {
	switch request.(type) {
	case *pb.RangeRequest:
		return "etcdserverpb.KV/Range", "kv/range", &pb.RangeResponse{}
	case *pb.PutRequest:
		return "etcdserverpb.KV/Put", "kv/put", &pb.PutResponse{}
	case *pb.DeleteRangeRequest:
		return "etcdserverpb.KV/DeleteRange", "kv/deleterange", &pb.DeleteRangeResponse{}
	case *pb.TxnRequest:
		return "etcdserverpb.KV/Txn", "kv/txn", &pb.TxnResponse{}
	case *pb.CompactionRequest:
		return "etcdserverpb.KV/Compact", "kv/compaction", &pb.CompactionResponse{}
	case *pb.LeaseGrantRequest:
		return "etcdserverpb.Lease/LeaseGrant", "lease/grant", &pb.LeaseGrantResponse{}
	case *pb.LeaseRevokeRequest:
		return "etcdserverpb.Lease/LeaseRevoke", "lease/revoke", &pb.LeaseRevokeResponse{}
	case *pb.LeaseKeepAliveRequest:
		return "etcdserverpb.Lease/LeaseKeepAlive", "lease/keepalive", &pb.LeaseKeepAliveResponse{}
	case *pb.LeaseTimeToLiveRequest:
		return "etcdserverpb.Lease/LeaseTimeToLive", "lease/timetolive", &pb.LeaseTimeToLiveResponse{}
	case *pb.LeaseLeasesRequest:
		return "etcdserverpb.Lease/LeaseLeases", "lease/leases", &pb.LeaseLeasesResponse{}
	case *pb.WatchRequest:
		return "etcdserverpb.Watch/Watch", "watch", &pb.WatchResponse{}
	case *pb.AuthEnableRequest:
		return "etcdserverpb.Auth/AuthEnable", "auth/enable", &pb.AuthEnableResponse{}
	case *pb.AuthDisableRequest:
		return "etcdserverpb.Auth/AuthDisable", "auth/disable", &pb.AuthDisableResponse{}
	case *pb.AuthStatusRequest:
		return "etcdserverpb.Auth/AuthStatus", "auth/status", &pb.AuthStatusResponse{}
	case *pb.AuthenticateRequest:
		return "etcdserverpb.Auth/Authenticate", "auth/authenticate", &pb.AuthenticateResponse{}
	case *pb.AuthUserAddRequest:
		return "etcdserverpb.Auth/UserAdd", "auth/user/add", &pb.AuthUserAddResponse{}
	case *pb.AuthUserGetRequest:
		return "etcdserverpb.Auth/UserGet", "auth/user/get", &pb.AuthUserGetResponse{}
	case *pb.AuthUserListRequest:
		return "etcdserverpb.Auth/UserList", "auth/user/list", &pb.AuthUserListResponse{}
	case *pb.AuthUserDeleteRequest:
		return "etcdserverpb.Auth/UserDelete", "auth/user/delete", &pb.AuthUserDeleteResponse{}
	case *pb.AuthUserChangePasswordRequest:
		return "etcdserverpb.Auth/UserChangePassword", "auth/user/changepw", &pb.AuthUserChangePasswordResponse{}
	case *pb.AuthUserGrantRoleRequest:
		return "etcdserverpb.Auth/UserGrantRole", "auth/user/grant", &pb.AuthUserGrantRoleResponse{}
	case *pb.AuthUserRevokeRoleRequest:
		return "etcdserverpb.Auth/UserRevokeRole", "auth/user/revoke", &pb.AuthUserRevokeRoleResponse{}
	case *pb.AuthRoleAddRequest:
		return "etcdserverpb.Auth/RoleAdd", "auth/role/add", &pb.AuthRoleAddResponse{}
	case *pb.AuthRoleGetRequest:
		return "etcdserverpb.Auth/RoleGet", "auth/role/get", &pb.AuthRoleGetResponse{}
	case *pb.AuthRoleListRequest:
		return "etcdserverpb.Auth/RoleList", "auth/role/list", &pb.AuthRoleListResponse{}
	case *pb.AuthRoleDeleteRequest:
		return "etcdserverpb.Auth/RoleDelete", "auth/role/delete", &pb.AuthRoleDeleteResponse{}
	case *pb.AuthRoleGrantPermissionRequest:
		return "etcdserverpb.Auth/RoleGrantPermission", "auth/role/grant", &pb.AuthRoleGrantPermissionResponse{}
	case *pb.AuthRoleRevokePermissionRequest:
		return "etcdserverpb.Auth/RoleRevokePermission", "auth/role/revoke", &pb.AuthRoleRevokePermissionResponse{}
	case *v3lockpb.LockRequest:
		return "v3lockpb.Lock/Lock", "lock/lock", &v3lockpb.LockResponse{}
	case *v3lockpb.UnlockRequest:
		return "v3lockpb.Lock/Unlock", "lock/unlock", &v3lockpb.UnlockResponse{}
	case *v3electionpb.CampaignRequest:
		return "v3electionpb.Election/Campaign", "election/campaign", &v3electionpb.CampaignResponse{}
	case *v3electionpb.ProclaimRequest:
		return "v3electionpb.Election/Proclaim", "election/proclaim", &v3electionpb.ProclaimResponse{}
	case *v3electionpb.LeaderRequest:
		return "v3electionpb.Election/Leader", "election/leader", &v3electionpb.LeaderResponse{}
	case *v3electionpb.ResignRequest:
		return "v3electionpb.Election/Resign", "election/resign", &v3electionpb.ResignResponse{}
	}
	panic(fmt.Sprintf("no route for %T", request))
}

func toJSON(message proto.Message) []byte {
	text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(message)
	if err != nil {
		panic(err)
	}
	return text
}

func toObject(message proto.Message) (fields object) {
	json.Unmarshal(toJSON(message), &fields)
	return fields
}
