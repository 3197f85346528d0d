package connect

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
)

func TestHint_NamesTheNextCommand(t *testing.T) {
	const host = "tcp://10.0.0.1:2376"
	for _, tt := range []struct {
		failure failure
		want    string
	}{
		{failure{host: DefaultHost, unreachable: true}, "No node runs on this machine"},
		{failure{host: DefaultHost, text: "request to " + DefaultHost + ": permission denied"}, "as root"},
		{failure{host: host, context: "x", others: []string{"tcp://b:2376"}, text: "needs to be unlocked"}, "skep --context x swarm unlock --all"},
		{failure{host: DefaultHost, text: "needs to be unlocked"}, "Unlock it: skep swarm unlock"},
		{failure{host: host, context: "x", text: "needs to be unlocked"}, "skep --context x -H " + host + " swarm unlock"},
		{failure{host: host, context: "x", unreachable: true, expired: "It has ended."}, "It has ended."},
		{failure{host: host, context: "x", unreachable: true, text: "remote error: tls: unknown certificate authority"}, "rejects your certificate"},
		{failure{host: host, context: "x", unreachable: true, signedBySwarm: true, expired: "It has ended.", text: "remote error: tls:"}, "It has ended."},
		{failure{host: host, context: "x", unreachable: true, signedBySwarm: true, text: "certificate signed by unknown authority"}, "credentials add-nodes"},
		{failure{host: host, context: "x", unreachable: true, silent: true, others: []string{"tcp://10.0.0.2:2376"}}, "ufw allow 2376/tcp"},
		{failure{host: "tcp://203.0.113.1:2376", unreachable: true, others: []string{host, "tcp://203.0.113.2:2376"}}, "are tcp://203.0.113.2:2376. To use one of them"},
		{failure{host: "tcp://203.0.113.1:2376", unreachable: true, others: []string{host}}, "-H tcp://ADDRESS:2376"},
		{failure{host: host, context: "x", unreachable: true, signedBySwarm: true, text: "remote error: tls: expired certificate"}, "clock"},
		{failure{host: host, context: "x", unreachable: true, text: "x509: certificate has expired or is not yet valid"}, "clock"},
		{failure{host: DefaultHost, text: "pull: x509: certificate signed by unknown authority"}, ""},
	} {
		if got := tt.failure.hint(); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%+v: got %q", tt.failure, got)
		}
	}
}

func TestEndNotice_SaysHowToGetTheNextCertificate(t *testing.T) {
	const day = 24 * time.Hour
	for _, tt := range []struct {
		role       string
		life, left time.Duration
		want       string
	}{
		{"admin", 365 * day, 31 * day, ""},
		{"admin", 365 * day, 29 * day, "skep --context x credentials renew"},
		{"admin", 365 * day, -day, "root on a manager, can issue a new one: skep credentials add --role admin --expiry 365d ann  # with --host as before\nThen run here: skep context import x FILE"},
		{"operator", 12 * time.Hour, 4 * time.Hour, ""},
		{"operator", 12 * time.Hour, 2 * time.Hour, "--role operator --expiry 12h ann"},
	} {
		now := time.Now()
		cert := &x509.Certificate{
			Issuer: pkix.Name{CommonName: api.UsersAuthorityName}, Subject: pkix.Name{CommonName: "ann", OrganizationalUnit: []string{tt.role}},
			NotBefore: now.Add(tt.left - tt.life), NotAfter: now.Add(tt.left),
		}
		if got := endNotice(cert, "x", now); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
