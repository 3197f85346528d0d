package volumes_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"

	"skep/exec/volumes"
)

func TestMount_IsWhatTheOptionsSay(t *testing.T) {
	const ro, bind = unix.MS_RDONLY, unix.MS_BIND
	tests := []struct {
		name            string
		kind, o, device string
		want            volumes.Mount
	}{
		{"nfs", "nfs", "addr=10.0.0.1,rw,nfsvers=4,soft", ":/export", volumes.Mount{Device: ":/export", Type: "nfs", Data: "nfsvers=4,soft,addr=10.0.0.1", Host: "10.0.0.1"}},
		{"name as address", "nfs4", "ro,addr=localhost", ":/", volumes.Mount{Device: ":/", Type: "nfs4", Flags: ro, Data: "addr=127.0.0.1", Host: "localhost"}},
		{"server in device", "nfs", "vers=3,nolock", "10.0.0.2:/a", volumes.Mount{Device: "10.0.0.2:/a", Type: "nfs", Data: "vers=3,nolock,addr=10.0.0.2", Host: "10.0.0.2"}},
		{"server by IPv6", "nfs", "", "[fd00::1]:/a", volumes.Mount{Device: "[fd00::1]:/a", Type: "nfs", Data: "addr=fd00::1", Host: "fd00::1"}},
		{"cifs", "cifs", "username=u,password=geheim,port=445", "//localhost/share/x", volumes.Mount{Device: "//localhost/share/x", Type: "cifs", Data: "username=u,password=geheim,port=445,addr=127.0.0.1", Host: "localhost"}},
		{"bind", "none", "bind,ro", "/srv/x", volumes.Mount{Device: "/srv/x", Type: "none", Flags: bind | ro}},
		{"bind with all below", "none", "rbind,nosuid,ro,rw", "/srv/x", volumes.Mount{Device: "/srv/x", Type: "none", Flags: bind | unix.MS_REC | unix.MS_NOSUID}},
		{"tmpfs", "tmpfs", "size=10m,uid=1000,mode=0700,noexec", "tmpfs", volumes.Mount{Device: "volume/vol", Type: "tmpfs", Flags: unix.MS_NOEXEC, Data: "size=10m,uid=1000,mode=0700", Shared: true}},
		{"disk", "btrfs", "subvol=x,noatime", "/dev/vdb", volumes.Mount{Device: "/dev/vdb", Type: "btrfs", Flags: unix.MS_NOATIME, Data: "subvol=x"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var told []string
			s := open(t, t.TempDir(), &told)
			opts := map[string]string{"type": tt.kind, "device": tt.device}
			if tt.o != "" {
				opts["o"] = tt.o
			}
			v, err := s.Create(t.Context(), volume.CreateRequest{Name: "vol", DriverOpts: opts})
			if err != nil || !cmp.Equal(v.Options, opts) {
				t.Fatalf("made %+v, %v", v, err)
			}
			m, err := s.Mount(t.Context(), "vol")
			if err != nil {
				t.Fatal(err)
			}
			defer m.Done()
			if !strings.Contains(m.Text, tt.device) || strings.Contains(m.Text, "geheim") {
				t.Errorf("it is told as %q", m.Text)
			}
			m.Text = ""
			if diff := cmp.Diff(tt.want, m.Mount); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestCreate_RefusesOptions(t *testing.T) {
	tests := []struct {
		opts map[string]string
		want string
	}{
		{map[string]string{"typo": "nfs"}, `invalid option: "typo"`},
		{map[string]string{"type": "nfs"}, `missing required option: "device"`},
		{map[string]string{"device": "/x"}, `missing required option: "type"`},
		{map[string]string{"o": "bind"}, `missing required option: "device"`},
		{map[string]string{"size": "10G"}, "quota size requested but no quota support"},
		{map[string]string{"size": "x"}, `invalid size "x"`},
		{map[string]string{"type": "none", "o": "bind", "device": "x"}, `invalid device "x": a bind mount needs an absolute path`},
		{map[string]string{"type": "none", "o": "bind,rshared", "device": "/x"}, "mount propagation rshared is not supported"},
		{map[string]string{"type": "nfs", "o": "rw", "device": ":/x"}, "missing server of the nfs volume"},
		{map[string]string{"type": "cifs", "device": "//host:445/x"}, "port not allowed in CIFS device URL"},
	}
	for _, tt := range tests {
		var told []string
		s := open(t, t.TempDir(), &told)
		if v, err := s.Create(t.Context(), volume.CreateRequest{Name: "vol", DriverOpts: tt.opts}); err == nil || !strings.HasPrefix(err.Error(), "create vol: "+tt.want) {
			t.Errorf("%v: made %+v, %v; want %s", tt.opts, v, err, tt.want)
		}
	}
}
