package connect

import (
	"strings"
	"testing"
	"time"
)

func TestHint_NamesTheNextCommand(t *testing.T) {
	const host = "tcp://10.0.0.1:2376"
	for _, tt := range []struct {
		failure failure
		want    string
	}{
		{failure{host: DefaultHost, unreachable: true}, "No node runs on this machine"},
		{failure{host: DefaultHost, text: "request to " + DefaultHost + ": permission denied"}, "as root"},
		{failure{host: DefaultHost, text: "needs to be unlocked"}, "Unlock it: skep swarm unlock"},
		{failure{host: host, context: "x", text: "needs to be unlocked"}, "skep --context x -H " + host + " swarm unlock"},
		{failure{host: host, context: "x", unreachable: true, expired: time.Unix(86400*365, 0).UTC()}, "ended on 1971-01-01. Make a new one: skep credentials x"},
		{failure{host: host, context: "x", unreachable: true, text: "remote error: tls: unknown certificate authority"}, "refuses your certificate"},
		{failure{host: host, context: "x", unreachable: true, signedBySwarm: true, expired: time.Unix(86400*365, 0)}, "skep credentials add USER"},
		{failure{host: host, context: "x", unreachable: true, signedBySwarm: true, text: "certificate signed by unknown authority"}, "credentials add-nodes"},
		{failure{host: host, context: "x", unreachable: true, silent: true, others: []string{"tcp://10.0.0.2:2376"}}, "ufw allow 2376/tcp"},
		{failure{host: "tcp://203.0.113.1:2376", unreachable: true, others: []string{host, "tcp://203.0.113.2:2376"}}, "are tcp://203.0.113.2:2376. For"},
		{failure{host: "tcp://203.0.113.1:2376", unreachable: true, others: []string{host}}, "-H tcp://ADDRESS:2376"},
		{failure{host: DefaultHost, text: "pull: x509: certificate signed by unknown authority"}, ""},
	} {
		if got := tt.failure.hint(); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%+v: got %q", tt.failure, got)
		}
	}
}
