package runspec_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/exec/runspec"
)

func TestUpdate_TakesOrRefusesEveryField(t *testing.T) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[container.UpdateConfig]()) {
		if f.Anonymous {
			continue
		}
		var u container.UpdateConfig
		want := reflect.ValueOf(&u).Elem().FieldByName(f.Name)
		for _, value := range []string{`1000`, `"1"`, `true`, `[{}]`, `["x"]`, `{"Name":"always"}`} {
			want.SetZero()
			if json.Unmarshal([]byte(value), want.Addr().Interface()) == nil {
				break
			}
		}
		h, err := runspec.Update(container.HostConfig{}, &u)
		if got := reflect.ValueOf(h).FieldByName(f.Name); want.IsZero() || err == nil && !reflect.DeepEqual(got.Interface(), want.Interface()) {
			t.Errorf("%s is %v after an update to %v", f.Name, got, want)
		}
	}
}

func TestUpdate(t *testing.T) {
	for _, tt := range []struct{ old, update, want, refusal string }{
		{`{"Memory":7,"RestartPolicy":{"Name":"always"}}`, `{"CpuShares":2}`, `{"Memory":7,"CpuShares":2,"RestartPolicy":{"Name":"always"}}`, ""},
		{`{"PidsLimit":7}`, `{"PidsLimit":-1}`, `{"PidsLimit":0}`, ""},
		{`{"CgroupParent":"/a"}`, `{"CgroupParent":"/a","OomKillDisable":false,"Devices":[]}`, `{"CgroupParent":"/a"}`, ""},
		{`{"CgroupParent":"/a"}`, `{"CgroupParent":"/b"}`, `{}`, "CgroupParent cannot be updated"},
		{`{"NanoCpus":7}`, `{"CpuQuota":5000}`, `{}`, "CPU Quota cannot be updated as NanoCPUs"},
		{`{"Memory":7,"MemorySwap":8}`, `{"Memory":9}`, `{}`, "update the memoryswap at the same time"},
		{`{"AutoRemove":true}`, `{"RestartPolicy":{"Name":"always"}}`, `{}`, "AutoRemove is enabled"},
		{`{}`, `{"RestartPolicy":{"Name":"often"}}`, `{}`, "often"},
		{`{}`, `{"CpusetCpus":"all"}`, `{}`, "Invalid value all for cpuset cpus"},
		{`{}`, `{"BlkioDeviceReadBps":[null]}`, `{}`, "null"},
	} {
		got, err := runspec.Update(parsed[container.HostConfig](t, tt.old), new(parsed[container.UpdateConfig](t, tt.update)))
		if tt.refusal != "" {
			if err == nil || !strings.Contains(err.Error(), tt.refusal) {
				t.Errorf("%s: got %v, want %q", tt.update, err, tt.refusal)
			}
		} else if err != nil || !reflect.DeepEqual(got, parsed[container.HostConfig](t, tt.want)) {
			t.Errorf("%s: got %+v, %v; want %s", tt.update, got, err, tt.want)
		}
	}
}

func parsed[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}
