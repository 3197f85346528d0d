package containers

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
)

func TestCreate_RefusesValuesThatCannotWork(t *testing.T) {
	for _, tt := range []struct{ body, want string }{
		{`{"Env":[""]}`, "invalid environment variable"},
		{`{"Env":["=a"]}`, "invalid environment variable: =a"},
		{`{"Hostname":"` + strings.Repeat("a", 65) + `"}`, "too long"},
		{`{"Hostname":"a\n10.9.9.9 b"}`, `invalid --hostname "a\n10.9.9.9 b": it has a line break`},
		{`{"Domainname":"a\rb"}`, "invalid --domainname"},
		{`{"Image":"i","HostConfig":{"ExtraHosts":["a\nb:10.1.1.1"]}}`, "invalid --add-host"},
		{`{"Image":"i","HostConfig":{"ExtraHosts":["a:fe80::1%a\nb"]}}`, "invalid --add-host"},
		{`{"Image":"i","HostConfig":{"DnsSearch":["a\nnameserver 10.9.9.9"]}}`, "invalid --dns-search"},
		{`{"Image":"i","HostConfig":{"DnsOptions":["a\nb"]}}`, "invalid --dns-option"},
		{`{"StopSignal":"FOO"}`, "FOO"},
		{`{"Healthcheck":{"Interval":30}}`, "Interval in Healthcheck"},
		{`{"Healthcheck":{"Timeout":-1}}`, "Timeout in Healthcheck"},
		{`{"Healthcheck":{"Retries":-1}}`, "Retries in Healthcheck"},
		{`{"HostConfig":{"Annotations":{"":"a"}}}`, "invalid Annotations"},
		{`{"HostConfig":{"ShmSize":-1}}`, "SHM size"},
		{`{"HostConfig":{"OomScoreAdj":1001}}`, "oom score"},
		{`{"HostConfig":{"ExtraHosts":["a=::1","b:[::1]","c:host-gateway","d:e"]}}`, `--add-host "d:e"`},
	} {
		var req container.CreateRequest
		if err := json.Unmarshal([]byte(tt.body), &req); err != nil {
			t.Fatal(err)
		}
		if _, err := new(Engine).Create(t.Context(), "", req); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.body, err, tt.want)
		}
	}
}
