package tools

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"etcdsuites/store"
)

func TestTLSAdmitsOnlyTheClientsOfItsAuthority(t *testing.T) {
	authority, otherAuthority := issue(t, nil), issue(t, nil)
	server, member, stranger := issue(t, authority), issue(t, authority), issue(t, otherAuthority)
	files := store.TLS{Cert: server.certFile, Key: server.keyFile}

	open := store.Fresh(t, store.Options{TLS: &files})
	requireEqual(t, try(t, open, authority, &identity{}), admission{GRPC: true, JSON: true})

	files.ClientCA = authority.certFile
	closed := store.Fresh(t, store.Options{TLS: &files})
	requireEqual(t, try(t, closed, authority, &identity{}), admission{})
	requireEqual(t, try(t, closed, authority, stranger), admission{})
	requireEqual(t, try(t, closed, authority, member), admission{GRPC: true, JSON: true})
}

type admission struct{ GRPC, JSON bool }

// try reads a key in both forms.
func try(t *testing.T, s store.Store, authority, client *identity) (admitted admission) {
	config := &tls.Config{
		RootCAs: x509.NewCertPool(),
		// Otherwise Go withholds a certificate from an authority that the server does not name.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &client.Certificate, nil },
	}
	config.RootCAs.AddCert(authority.Leaf)
	url := s.Endpoints()[0]
	conn, err := grpc.NewClient(strings.TrimPrefix(url, "https://"), grpc.WithTransportCredentials(credentials.NewTLS(config)))
	store.Check(t, err)
	defer conn.Close()
	_, err = pb.NewKVClient(conn).Range(store.Context(t), &pb.RangeRequest{Key: []byte("a")})
	t.Log("gRPC: ", err)
	admitted.GRPC = err == nil

	web := http.Client{Timeout: store.Timeout, Transport: &http.Transport{TLSClientConfig: config}}
	response, err := web.Post(url+"/v3/kv/range", "application/json", strings.NewReader(`{"key": "YQ=="}`))
	t.Log("JSON: ", err)
	if err == nil {
		admitted.JSON = response.StatusCode == http.StatusOK
		response.Body.Close()
	}
	return admitted
}

type identity struct {
	tls.Certificate
	certFile, keyFile string
}

// issue makes a certificate for 127.0.0.1, or a new authority if it gets none.
func issue(t *testing.T, authority *identity) *identity { return issueTo(t, authority, "") }

func issueTo(t *testing.T, authority *identity, user string) *identity {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	store.Check(t, err)
	template := &x509.Certificate{
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true,
	}
	if authority == nil {
		template.Subject, template.IsCA = pkix.Name{CommonName: "authority"}, true
		authority = &identity{Certificate: tls.Certificate{Leaf: template, PrivateKey: key}}
	} else {
		// etcd's JSON form refuses clients with a common name.
		template.Subject, template.IPAddresses = pkix.Name{CommonName: user, Organization: []string{"test"}}, []net.IP{{127, 0, 0, 1}}
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, authority.Leaf, key.Public(), authority.PrivateKey)
	store.Check(t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	store.Check(t, err)
	issued := &identity{certFile: writePEM(t, "CERTIFICATE", certificate), keyFile: writePEM(t, "PRIVATE KEY", secret)}
	issued.Certificate, err = tls.LoadX509KeyPair(issued.certFile, issued.keyFile)
	store.Check(t, err)
	return issued
}

func writePEM(t *testing.T, kind string, data []byte) string {
	file := filepath.Join(t.TempDir(), "file.pem")
	store.Check(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: data}), 0o600))
	return file
}
