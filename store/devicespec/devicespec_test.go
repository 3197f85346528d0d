package devicespec_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/devicespec"
)

type request = container.DeviceRequest

func TestResolve_FindsWhatARequestMeans(t *testing.T) {
	var described swarm.NodeDescription
	devicespec.Inventory{
		Units: strings.Fields("intel.com/gpu=card0 intel.com/gpu=card1 nvidia.com/gpu=0 nvidia.com/gpu=1 acme.com/tpu=a"),
		Names: strings.Fields("intel.com/gpu=card0 intel.com/gpu=card1 nvidia.com/gpu=0 nvidia.com/gpu=1 nvidia.com/gpu=GPU-a nvidia.com/gpu=all acme.com/tpu=a"),
	}.AddTo(&described)
	for _, tt := range []struct {
		request       request
		want, missing string
	}{
		{request: request{Count: -1}, want: "nvidia.com/gpu=all"},
		{request: request{Count: 2}, want: "nvidia.com/gpu=0 nvidia.com/gpu=1"},
		{request: request{}},
		{request: request{DeviceIDs: []string{"GPU-a", "0", "0"}}, want: "nvidia.com/gpu=GPU-a nvidia.com/gpu=0"},
		{request: request{Driver: "intel", Count: -1}, want: "intel.com/gpu=card0 intel.com/gpu=card1"},
		{request: devicespec.Named("acme.com/tpu=a"), want: "acme.com/tpu=a"},
		{request: request{Count: 3}, missing: "3 devices of the kind nvidia.com/gpu"},
		{request: request{DeviceIDs: []string{"2"}}, missing: "the device nvidia.com/gpu=2"},
		{request: request{Count: 1, Capabilities: [][]string{{"amd", "gpu"}}}, missing: "a device of the kind amd.com/gpu"},
	} {
		names, missing := devicespec.Of(&described).Resolve([]request{tt.request})
		if got := strings.Join(names, " "); got != tt.want || missing != tt.missing {
			t.Errorf("%+v: got %q and lacks %q, want %q and %q", tt.request, got, missing, tt.want, tt.missing)
		}
	}
	if _, missing := (devicespec.Inventory{}).Resolve([]request{{Count: -1}}); missing != "a GPU" {
		t.Errorf("a node without devices lacks %q", missing)
	}
}

func TestCheck_RefusesWhatNoNodeCanMeet(t *testing.T) {
	for _, tt := range []struct {
		request request
		want    string
	}{
		{request: request{Count: 1, Capabilities: [][]string{{"tpu"}, {"gpu", "compute"}}}},
		{request: request{Driver: "cdi", DeviceIDs: []string{"acme.com/tpu=a"}, Capabilities: [][]string{{"tpu"}}}},
		{request: request{Count: 1, Capabilities: [][]string{{"tpu"}}}, want: `the capabilities "tpu"`},
		{request: request{Count: 1, DeviceIDs: []string{"0"}}, want: "both Count and DeviceIDs"},
		{request: request{Count: 1, Options: map[string]string{"a": "b"}}, want: "does not accept options"},
		{request: request{Driver: "cdi", Count: -1}, want: "does not accept a count"},
		{request: devicespec.Named("0"), want: "not the name of a CDI device"},
		{request: request{DeviceIDs: []string{""}}, want: "not the name of a CDI device"},
	} {
		err := devicespec.Check(tt.request)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: got %v, want %q", tt.request, err, tt.want)
		}
	}
}
