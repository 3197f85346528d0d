package labelspec_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/store/labelspec"
)

func TestList(t *testing.T) {
	for value, want := range map[string]string{
		"": "[]", " a, b ,,": `["a" "b"]`, `["a,b", "c"]`: `["a,b" "c"]`, "[]": "[]",
		"[::1]:80,[::2]:80": `["[::1]:80" "[::2]:80"]`, `["[::1]:80"]`: `["[::1]:80"]`, "[a, b]": "error", `["a"`: "error",
	} {
		items, err := labelspec.List(value)
		got := fmt.Sprintf("%q", items)
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

func TestApply_SetsEveryOption(t *testing.T) {
	labels := map[string]string{
		"skep.privileged": "true", "skep.devices": "/dev/a,/dev/b:r,/dev/c:/c:rw,a.com/b=c", "skep.device-cgroup-rules": "c 188:* rwm",
		"skep.gpus": "all", "skep.shm-size": "1m", "skep.security-opt": `["seccomp={\"a\":1,\"b\":2}", "no-new-privileges:true"]`,
		"skep.tmpfs": "/run/:size=1m,exec,/tmp", "skep.pid": "host", "skep.uts": "host", "skep.ipc": "none", "skep.cgroupns": "host",
		"skep.cgroup-parent": "/p", "skep.group-add": "audio,7", "skep.domainname": "d.test", "skep.cpu-shares": "512", "skep.cpuset": "0-1,3",
		"skep.post-start": `[{"command":["a"]}]`, "skep.pre-stop": "[]",
	}
	if len(labelspec.Options(labels)) != len(labelspec.ContainerLabels()) {
		t.Error("the test lacks a label")
	}
	groups := []string{"own", "not written"}
	c, h := container.Config{}, container.HostConfig{GroupAdd: groups[:1]}
	if err := labelspec.Apply(labels, &c, &h); err != nil {
		t.Fatal(err)
	}
	want := container.HostConfig{
		Privileged: true, ShmSize: 1 << 20, SecurityOpt: []string{`seccomp={"a":1,"b":2}`, "no-new-privileges:true"},
		Tmpfs: map[string]string{"/run": "size=1m,exec", "/tmp": ""}, PidMode: "host", UTSMode: "host", IpcMode: "none", CgroupnsMode: "host",
		GroupAdd: []string{"own", "audio", "7"},
		Resources: container.Resources{
			CgroupParent: "/p", CPUShares: 512, CpusetCpus: "0-1,3", DeviceCgroupRules: []string{"c 188:* rwm"},
			DeviceRequests: []container.DeviceRequest{{Driver: "cdi", DeviceIDs: []string{"a.com/b=c"}}, {Count: -1}},
			Devices: []container.DeviceMapping{
				{PathOnHost: "/dev/a", PathInContainer: "/dev/a", CgroupPermissions: "rwm"},
				{PathOnHost: "/dev/b", PathInContainer: "/dev/b", CgroupPermissions: "r"},
				{PathOnHost: "/dev/c", PathInContainer: "/c", CgroupPermissions: "rw"},
			},
		},
	}
	if !reflect.DeepEqual(h, want) || c.Domainname != "d.test" || groups[1] != "not written" {
		t.Errorf("got %+v, domain %q, groups %q", h, c.Domainname, groups)
	}
}

func TestApply_RefusesWrongValuesByName(t *testing.T) {
	for _, pair := range []string{
		"privileged=yes", "devices=sda", "devices=/dev/a:/b:x", "devices=/a:/b:/c", "device-cgroup-rules=c 1 r", "shm-size=-1", "shm-size=big",
		"security-opt=seccomp=./p.json", "security-opt=x=y", "security-opt=no-new-privileges=maybe", "tmpfs=run", "tmpfs=/", "tmpfs=/a,/a/",
		"tmpfs=/a,exec", "pid=container:x", "ipc=container:x", "uts=private", "cgroupns=x", "cgroup-parent=a b", `group-add=["a"`,
		"domainname=a\nb", "domainname=" + strings.Repeat("a", 65), "cpu-shares=1", "cpu-shares=x",
	} {
		label, value, _ := strings.Cut("skep."+pair, "=")
		err := labelspec.Apply(map[string]string{label: value}, &container.Config{}, &container.HostConfig{})
		if err == nil || !strings.HasPrefix(err.Error(), "label "+label+": ") {
			t.Errorf("%s: %v", pair, err)
		}
	}
}

func TestBindings(t *testing.T) {
	for value, want := range map[string]string{
		"":                                   "[]",
		"[::1]:80, 127.0.0.1:53/udp":         "[127.0.0.1:53/udp [::1]:80]",
		"1.2.3.4:80,[::ffff:1.2.3.4]:80/tcp": "[1.2.3.4:80]",
		"1.2.3.4:80,0.0.0.0:80,[::1]:80,1.2.3.4:80/udp": "[0.0.0.0:80 1.2.3.4:80/udp [::1]:80]",
		"80": "error", "localhost:80": "error", "1.2.3.4:0": "error", "1.2.3.4:80/sctp": "error", "[fe80::1]:80": "error", "224.0.0.1:80": "error",
	} {
		bindings, err := labelspec.Bindings(map[string]string{labelspec.PublishAddress: value})
		got := fmt.Sprint(bindings)
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

func TestAddAnywhere_ListsTheOldAndTheNewItems(t *testing.T) {
	labels := map[string]string{}
	items := []string{"pg", "/srv/a,b", "/srv/c&d"}
	for i, item := range items {
		key, value, _ := strings.Cut(labelspec.AddAnywhere(labels, item), "=")
		labels[key] = value
		if got, err := labelspec.List(value); err != nil || !reflect.DeepEqual(got, items[:i+1]) {
			t.Fatalf("%s has %q, %v", value, got, err)
		}
	}
}
