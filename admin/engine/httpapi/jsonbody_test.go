package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/engine/httpapi"
	"skep/store/costtest"
	"skep/store/needs"
)

// times joins n entries, in which # stands for the number of the entry.
func times(n int, entry string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(entry, "#", fmt.Sprint(i+1))
	}
	return strings.Join(all, ",")
}

func parse[T any](text []byte) error {
	_, err := httpapi.ParseJSON[T](text)
	return err
}

func TestParse_RefusesBeforeItSpendsMemory(t *testing.T) {
	needs.Slow(t)
	needs.NoRace(t, "the detector changes what is allocated")
	create, long := parse[container.CreateRequest], strings.Repeat("x", 128<<10)
	for _, tt := range []struct {
		parse      func([]byte) error
		text, want string
	}{
		{create, `{"HostConfig":{"Mounts":[{}` + strings.Repeat(",{}", 1_299_999) + `]}}`, "HostConfig.Mounts has 1300000 entries, more than 1000"},
		{create, `{"env":[` + times(20_001, `"A=#"`) + `]}`, "Env has 20001 entries, more than 20000"},
		{create, `{"Env":["a","` + long + `\n"]}`, "Env[1] has 131073 bytes, more than 131072"},
		{create, `{"Labels":{` + times(4002, `"#":"a,]"`) + `}}`, "Labels has 4002 entries, more than 4000"},
		{create, `{"Cmd":[` + times(5, `"`+long+`"`) + `]}`, "more than 524288"},
		{create, `{"New":{` + times(5000, `"#":[{"a":1},2]`) + `}}`, "has 5000 entries"},
		{create, `{"HostConfig":{"Mounts":[` + times(50, `{"TmpfsOptions":{"Options":[`+times(20_000, "[]")+`]}}`) + `]}}`, "too many entries"},
		{parse[volume.CreateRequest], `{"Labels":{"a":"x` + long + `"}}`, "Labels has 131073 bytes"},
		{parse[volume.CreateRequest], `{"DriverOpts":{` + times(4001, `"#":""`) + `}}`, "DriverOpts has 4001 entries"},
		{parse[container.ExecCreateRequest], `{"Cmd":[` + times(20_001, `""`) + `]}`, "Cmd has 20001 entries"},
		{parse[container.UpdateConfig], `{"Ulimits":[` + times(20_001, `null`) + `]}`, "Ulimits has 20001 entries"},
		{parse[network.ConnectRequest], `{"EndpointConfig":{"Aliases":[` + times(201, `"a"`) + `]}}`, "EndpointConfig.Aliases has 201 entries"},
		{parse[swarm.ServiceSpec], `{"TaskTemplate":{"ContainerSpec":{"Mounts":[` + times(1001, "{}") + `]}}}`, "TaskTemplate.ContainerSpec.Mounts has 1001"},
	} {
		var err error
		text := []byte(tt.text)
		_, spent := costtest.Of(func() { err = tt.parse(text) })
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.want) || spent > 4<<20 {
			t.Errorf("%.60s: got %v after %d bytes, want %q", tt.text, err, spent, tt.want)
		}
	}
}

func TestParse_AcceptsWhatIsWithinTheLimits(t *testing.T) {
	needs.Slow(t)
	ports := `{"ExposedPorts":{` + times(60_000, `"#/udp":{}`) + `},"HostConfig":{"PortBindings":{` + times(60_000, `"#/udp":[{"HostPort":"#"}]`) + `}}}`
	for _, text := range []string{ports, `{"Env":[` + times(20_000, `"A#=b"`) + `]}`, `{"Env":["` + strings.Repeat(`\n`, 128<<10) + `"]}`, " null "} {
		if err := parse[container.CreateRequest]([]byte(text)); err != nil {
			t.Errorf("%.60s: %v", text, err)
		}
	}
}

func TestParse_CostsInProportion(t *testing.T) {
	costtest.Linear(t, 100, func(n int) func() {
		text := fmt.Appendf(nil, `{"Env":[%s],"Labels":{%s},"HostConfig":{"Mounts":[%s]}}`, times(10*n, `"A#=b"`), times(n, `"#":"b"`), times(n, `{"Target":"/#"}`))
		return func() {
			if err := parse[container.CreateRequest](text); err != nil {
				t.Error(err)
			}
		}
	})
}

// FuzzParseJSON wants the scanner to end on every text, and to accept only JSON.
func FuzzParseJSON(f *testing.F) {
	for _, seed := range []string{`1`, `"a\"b"`, `{"Env" : [ "a" , "\\" ] , "X":[1 ,true,{"a":-1e3 }]}`, `{"Labels":{"\u0061":"","a":""}}`, `[[],{}]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if parse[container.CreateRequest](text) == nil && !json.Valid(text) {
			t.Error("accepted")
		}
	})
}
